/**
 * Compares Onecount's middleware with other limiters: the Worker's CPU time, and how many requests each allows one
 * client at four POPs. Redis and its HTTP interface run in other processes, whose CPU time is not counted.
 */
import { getClientAddress, LIMIT } from "./addresses.ts";
import {
  atLeast,
  type Context,
  createOutcome,
  fixed,
  type Goal,
  type Outcome,
  percent,
  tabulate,
} from "./benchmark.ts";
import type { HttpClient } from "./http-client.ts";
import { findRedis, NO_REDIS } from "./redis-server.ts";
import { type Scope, withScope } from "./scope.ts";
import {
  createProxyService,
  getEntryPath,
  type ServeOptions,
  type Server,
  SOURCE,
  serve,
} from "./servers.ts";
import {
  FRAMEWORKS,
  type Framework,
  FURTHER_BINDINGS,
  LIMITERS,
  LIMITERS_BY_FRAMEWORK,
  type Limiter,
  SITE_CASES,
  type SiteCase,
} from "./sites.ts";
import {
  Comparison,
  checkOwners,
  REQUESTS,
  type RelativeResult,
  SERVER_COLUMNS,
} from "./throughput-comparison.ts";
import { QUIET, type Scenario, SITE } from "./throughput-scenarios.ts";
import { startUpstash } from "./upstash.ts";

const CLIENTS = {
  // hono-rate-limiter's memory store keeps every client, and has to fit into a small heap.
  quiet: { text: "clients below the threshold", count: 30_000, owners: 0, limit: SITE.limit, windowS: 10 },
  // Their owners run in the same process, so the CPU time includes the leases.
  busy: { text: "busy clients under their limit", count: 200, owners: 200, limit: LIMIT, windowS: 60 },
  // So few clients get leases for thousands of requests, and their refills hardly count.
  leased: { text: "clients with large leases", count: 4, owners: 4, limit: LIMIT, windowS: 60 },
  rejected: { text: "a client over its limit", count: 1, owners: 1, limit: 20, windowS: 3_000 },
} as const;
/** The goals, as shares of the memory store's throughput. */
const MEMORY_STORE_SHARES = { quiet: 0.9, leased: 0.85, rejected: 0.85, busy: undefined };
/**
 * Limiters that wait for I/O are several times slower, and get fewer requests. They get fewer clients too, because a
 * Durable Object for each client needs a database file.
 */
const WITH_IO = { limiters: ["binding", "upstash", "object", "exact"], requests: 32, clients: 200 };
/** The accuracy test: one client rotates through the POPs, under a rule like that for logins. */
export const ACCURACY_TEST = { pops: 4, requests: 120, limit: 20, windowS: 30 * 86_400 } as const;

const createSiteScenario = (
  { framework, clients }: SiteCase,
  count: number = CLIENTS[clients].count,
): Scenario => ({
  ...QUIET,
  text: `${CLIENTS[clients].text}, ${FRAMEWORKS[framework]}`,
  address: (index) => getClientAddress(index % count),
  owners: CLIENTS[clients].owners,
  status: clients === "rejected" ? 429 : 200,
});

/** Starts one site at several POPs, which share their Durable Objects and Redis. */
async function serveSite(
  scope: Scope,
  [framework, limiter]: readonly [Framework, Limiter],
  { pops, limit, windowS, deadline }: { pops: number; limit: number; windowS: number; deadline?: string },
  { source, ...options }: ServeOptions & { readonly source?: string | undefined } = {},
): Promise<Server> {
  const redis = limiter === "upstash" ? findRedis() : undefined;
  const outside = redis && (await startUpstash(scope, redis));
  const { vars, objects } = createProxyService(SOURCE, {
    FRAMEWORK: framework,
    LIMITER: limiter,
    LIMIT: limit,
    WINDOW_S: windowS,
    UPSTASH: `http://${outside}`,
    RULES: {
      site: {
        match: { path: "/**" },
        limit,
        window: `${windowS}s`,
        deadline,
        ...(limiter === "exact" && { exact: true, lease: 0 }),
        ...(limiter === "unsampled" && { spread: "off" }),
      },
    },
    ...(limiter === "call-bindings" &&
      Object.fromEntries(Array.from({ length: FURTHER_BINDINGS }, (_, index) => [`APP_${index}`, "text"]))),
    ...(limiter === "headers" && { HEADERS: "draft-10" }),
  });
  const service =
    limiter === "binding"
      ? { entry: getEntryPath("binding"), vars, objects: { BINDING: "BindingCounter" } }
      : { entry: getEntryPath("sites", source), vars, objects: { ...objects, COUNTER: "Counter" } };
  return serve(scope, Array(pops).fill(service), { ...options, ...(outside && { outside }) });
}

/** Runs the accuracy test, and returns how many requests were allowed. */
export const countAllowed = (framework: Framework, limiter: Limiter): Promise<number> =>
  withScope(async (scope) => {
    // Even an overloaded machine meets this timeout.
    const rule = { ...ACCURACY_TEST, deadline: "10s" };
    const { clients } = await serveSite(scope, [framework, limiter], rule, { hasDefaultHeap: true });
    const minute = (): number => Math.floor(Date.now() / 60_000);
    const began = minute();
    let admitted = 0;
    for (let sent = 0; sent < ACCURACY_TEST.requests; sent++) {
      const { status } = await (clients[sent % ACCURACY_TEST.pops] as HttpClient).get(QUIET.path);
      if (status !== 200 && status !== 429) {
        throw new Error(`${LIMITERS[limiter]} responded with ${status}`);
      }
      if (status === 200) {
        admitted += 1;
      }
    }
    // The binding's longest window is one clock minute, so repeat the test if the minute has changed.
    return limiter === "binding" && minute() !== began ? countAllowed(framework, limiter) : admitted;
  });

export async function compareSites(name: string, context: Context): Promise<Outcome> {
  const site = SITE_CASES[name] as SiteCase;
  const { framework, limiters: wanted = LIMITERS_BY_FRAMEWORK[framework] } = site;
  const scenario = createSiteScenario(site);
  const limiters = wanted.filter((limiter) => limiter !== "upstash" || findRedis() !== undefined);
  // The default commit is older than these sites.
  const beside = context.beside?.isRequested ? context.beside : undefined;
  const { onecount, others } = await withScope(async (scope) => {
    const comparison = new Comparison(scope);
    const add = async (label: string, limiter: Limiter, source?: string): Promise<Server> => {
      const { requests = REQUESTS, clients } = WITH_IO.limiters.includes(limiter) ? WITH_IO : {};
      const server = await serveSite(
        scope,
        [framework, limiter],
        { ...CLIENTS[site.clients], pops: 1 },
        { source },
      );
      const own: Scenario = {
        ...createSiteScenario(site, clients),
        ...(limiter === "none" && { status: 200 }),
      };
      await comparison.add(label, own, server, requests);
      return server;
    };
    const servers: Server[] = [];
    for (const limiter of limiters) {
      servers.push(await add(LIMITERS[limiter], limiter));
    }
    const earlier = beside && (await add(beside.name, limiters[0] as Limiter, beside.source));
    const results = await comparison.measure(context);
    await checkOwners(scenario, servers[0] as Server);
    if (earlier) {
      await checkOwners(scenario, earlier);
    }
    return results;
  });
  const compareWith = (limiter: Limiter): RelativeResult =>
    others[limiters.indexOf(limiter) - 1] as RelativeResult;
  const sites = [];
  for (const limiter of limiters) {
    const { result = onecount, ratio = 1 } = limiter === limiters[0] ? {} : compareWith(limiter);
    sites.push({
      ...result,
      throughput: compareWith("none").ratio / ratio,
      admitted: await countAllowed(framework, limiter),
    });
  }
  const table = tabulate(sites, {
    ...SERVER_COLUMNS,
    throughput: ({ throughput }) => fixed(throughput),
    [`allowed under a limit of ${ACCURACY_TEST.limit} at ${ACCURACY_TEST.pops} POPs`]: ({ admitted }) =>
      `${admitted}`,
  });
  const checkNoSlower = (text: string, { ratio, noise }: RelativeResult): Goal =>
    atLeast(`${scenario.text}: no slower than ${text}; noise ${percent(noise)}, as a ratio`, ratio, 1);
  const [fastest] = limiters
    .slice(1)
    .filter((limiter) => limiter === "memory" || WITH_IO.limiters.includes(limiter))
    .map(compareWith)
    .toSorted((a, b) => a.ratio - b.ratio);
  const goals: Goal[] = [];
  if (beside) {
    goals.push(checkNoSlower(beside.name, others.at(-1) as RelativeResult));
  }
  if (fastest) {
    goals.push(checkNoSlower(`the fastest other limiter (${fastest.slower})`, fastest));
  }
  if (limiters.includes("free")) {
    goals.push(checkNoSlower(LIMITERS.free, compareWith("free")));
  }
  const share = MEMORY_STORE_SHARES[site.clients];
  if (share !== undefined && limiters.includes("memory")) {
    const { ratio, noise } = compareWith("memory");
    const text = `${scenario.text}: at least ${fixed(share)} of the memory store's throughput; noise ${percent(noise)}`;
    goals.push(atLeast(text, ratio, share));
  }
  const skipped = limiters.length < wanted.length ? [`${LIMITERS.upstash}: ${NO_REDIS}`] : [];
  const text = [`${scenario.text}\n${table}`, ...skipped.map((reason) => `SKIPPED ${reason}`)];
  return createOutcome(text, { name, sites, skipped }, goals);
}

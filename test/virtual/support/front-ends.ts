/** Calls a deployment as its users do: from code, and through the service binding, the HTTP API, its client and the CLI. */
import { beforeEach, onTestFinished } from "vitest";
import { RateLimiterClient } from "../../../client/index.ts";
import { runCommand } from "./command.ts";
import { Deployment, type DeploymentOptions, deploy, type Isolate } from "./deployment.ts";
import { getBundle } from "./package.ts";

export const ADMIN_TOKEN = "the admin token of this test, which is long";
export const API_URL = "https://site.example/_onecount";
export const POPS = ["LHR", "CDG", "ORD", "NRT"] as const;

// biome-ignore lint/suspicious/noExplicitAny: tests pass invalid arguments, and compare results with expected values
type Json = any;

/** An error becomes a result with its `code` and `message`. */
const callMethod = (target: Json, [method, ...args]: readonly unknown[]): Promise<Json> =>
  target[String(method)](...args).catch(({ code, message }: Json) => ({ code, message }));

export function createFrontEnds(getIsolate: () => Isolate) {
  const fetch: Isolate["fetch"] = (...args) => getIsolate().fetch(...args);
  const fetchApi = (path: string, init: RequestInit = {}) =>
    fetch(API_URL + path, { ...init, headers: { Authorization: `Bearer ${ADMIN_TOKEN}`, ...init.headers } });
  const api = async (route: string, body?: unknown, init: RequestInit = {}) => {
    const post = body !== undefined && { method: "POST", body: JSON.stringify(body) };
    const response = await fetchApi(`/v1/${route}`, { ...post, ...init });
    return { status: response.status, body: (await response.json()) as Json };
  };
  const code = (...call: unknown[]) => callMethod(getIsolate().limiter, call);
  return {
    fetch,
    fetchApi,
    /** Returns the status and the body of a route under `/v1`. A call with a body is a POST. */
    api,
    /** Returns only the body. */
    http: async (...args: Parameters<typeof api>) => (await api(...args)).body,
    /** Calls a method of the limiter. */
    code,
    binding: (...call: unknown[]) => callMethod(getIsolate().service, call),
    client: new RateLimiterClient({ url: API_URL, token: ADMIN_TOKEN, timeoutMs: 120_000, fetch }),
    cli: (...args: string[]) => runCommand(args, { url: API_URL, token: ADMIN_TOKEN, fetch }),
    /** Returns how many of `count` calls of `limit` in a row succeed. */
    async countAllowed(rule: string, key: string, count: number): Promise<number> {
      let allowed = 0;
      for (let sent = 0; sent < count; sent += 1) {
        allowed += Number((await code("limit", rule, key)).success);
      }
      return allowed;
    },
    /** Returns the entries on all pages of a list. */
    async list(name: "blocks" | "overrides", query: string): Promise<Json[]> {
      const entries = [];
      for (let cursor = ""; ;) {
        const { body } = await api(`${name}?${query}${cursor}`);
        entries.push(...body[name]);
        if (body.cursor === null) {
          return entries;
        }
        cursor = `&cursor=${body.cursor}`;
      }
    },
  };
}

export type FrontEnds = ReturnType<typeof createFrontEnds>;

type Options = DeploymentOptions<unknown>;

/** Gives each test of the file a new deployment. The returned functions act on the current one. */
export const deployForEachTest = (options: Options) => useDeployment(options, "test");

/** Shares one deployment, which takes less CPU time. Each test needs its own keys, or has to call `deployEmpty`. */
export const deployForAllTests = (options: Options) => useDeployment(options, "file");

function useDeployment(options: Options, lifetime: "test" | "file") {
  const env = { ADMIN_TOKEN, ...options.env };
  let site: Deployment<unknown>;
  let isolates: Map<string, Isolate>;
  let shared: [typeof site, typeof isolates] | undefined;
  async function deployEmpty(changes: Options = {}): Promise<void> {
    site = await deploy({ ...options, ...changes, env: { ...env, ...changes.env } });
    isolates = new Map();
  }
  beforeEach(async () => {
    if (lifetime === "test") {
      return deployEmpty();
    }
    shared ??= [new Deployment({ ...options, env }, await getBundle(options)), new Map()];
    [site, isolates] = shared;
    onTestFinished(() => shared?.[0].close());
  });
  return {
    /** Switches this test to another deployment, whose storage is empty. */
    deployEmpty,
    getSite: () => site,
    now: () => site.now,
    advance: (ms: number) => site.advance(ms),
    /** Each POP has one isolate. It starts with its first call, and again after an eviction. */
    at: (pop: string): FrontEnds =>
      createFrontEnds(() => {
        if (isolates.get(pop)?.hasEnded !== false) {
          isolates.set(pop, site.startIsolate(pop));
        }
        return isolates.get(pop) as Isolate;
      }),
  };
}

/** Returns a `fetch` that chooses the handler by the path. The first handler also gets all other paths. */
export const routeByPath =
  (routes: Readonly<Record<string, { fetch(request: Json, env: Json, ctx: ExecutionContext): unknown }>>) =>
  (request: Request, env: object, ctx: ExecutionContext): unknown =>
    (routes[new URL(request.url).pathname.slice(1)] ?? Object.values(routes)[0])?.fetch(request, env, ctx);

/** Returns how a request was decided. The Worker needs the variable `DEBUG_HEADERS`. */
export const getDecision = ({ headers }: Response): string =>
  /decision=(\w+)/.exec(headers.get("x-onecount") ?? "")?.[1] ?? "none";

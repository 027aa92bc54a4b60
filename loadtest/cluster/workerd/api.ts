/**
 * The cluster's control API. `/api/state`, `/api/traffic` and `/api/collectors` show its state.
 * `/api/send` generates traffic, and `/api/fault` injects faults.
 */
import { AutoRouter, type IRequest } from "itty-router";
import type { StoredUsage } from "../../../plugins/dashboard/page/demo/cluster-info.ts";
import { CLUSTER_PAGE_HEADERS } from "../../../plugins/dashboard/page-headers.ts";
import { type CollectorId, getCollectorName } from "../../../plugins/usage/logic/collectors.ts";
import type { CommandResult } from "../../../shared/protocol/commands.ts";
import { NOT_FOUND_MESSAGE } from "../../../shared/protocol/not-found.ts";
import { escapeUnsafe, quote } from "../../../shared/quote.ts";
import { parseFault } from "../fault.ts";
import { parseSend } from "../send.ts";
import type { ClusterState, ClusterWaiting, PopState } from "../types.ts";
import { sendAll } from "./clients.ts";
import { setClock } from "./clock.ts";
import { type CoreEnv, getInspection } from "./env.ts";
import { isConnected } from "./hub-link.ts";
import { getLink, restoreAll } from "./links.ts";
import { getAnnouncementCount, stoppedCollectors } from "./objects.ts";
import { owners, pops } from "./placement.ts";
import { problem } from "./problem.ts";
import { getTraffic } from "./traffic.ts";

const popNames = pops.map((pop) => pop.name);

type Handler = [request: IRequest, env: CoreEnv];

/** `fetch` of the core service. */
export const router = AutoRouter<IRequest, [CoreEnv]>({
  missing: () => problem(404, NOT_FOUND_MESSAGE),
  catch: (error) => problem(500, error instanceof Error ? error.message : String(error)),
});
router
  .get("/", (_, env) => servePageFile("index.html", env))
  .get("/cluster.json", (_, env) => noStore(Response.json(env.PAGE_INFO)))
  .get("/favicon.ico", (_, env) => servePageFile("icon.svg", env))
  .get("/api/state", async (...[, env]: Handler) => noStore(toEscapedJson(await getState(env))))
  .get("/api/traffic", () => noStore(Response.json(getTraffic())))
  .get("/api/waiting", async (...[, env]: Handler) => noStore(Response.json(await getWaiting(env))))
  .get("/api/collectors", getStoredUsage)
  .post("/api/fault", injectFault)
  .post("/api/send", send)
  // Only the launcher calls this, because a Worker cannot run a timer between requests.
  .post("/api/heartbeat", heartbeat)
  .get("/:file", ({ params }, env) => servePageFile(params.file ?? "", env));

const TYPES: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  css: "text/css; charset=utf-8",
  js: "text/javascript; charset=utf-8",
  svg: "image/svg+xml",
};

/** Serves a file of the dashboard as the deployed Worker would. */
async function servePageFile(name: string, env: CoreEnv): Promise<Response> {
  const type = TYPES[name.slice(name.lastIndexOf(".") + 1)];
  if (type === undefined) {
    return problem(404, NOT_FOUND_MESSAGE);
  }
  const file = await env.PAGE.fetch(`http://page/${name}`);
  if (!file.ok) {
    return problem(404, NOT_FOUND_MESSAGE);
  }
  return noStore(new Response(file.body, { headers: { ...CLUSTER_PAGE_HEADERS, "content-type": type } }));
}

/** For JSON that contains client keys: escapes the characters that are unsafe in a terminal. */
const toEscapedJson = (value: unknown): Response =>
  new Response(escapeUnsafe(JSON.stringify(value)), { headers: { "content-type": "application/json" } });

async function send(...[request, env]: Handler): Promise<Response> {
  const parsed = parseSend(await request.text(), popNames);
  return parsed.ok ? noStore(Response.json(await sendAll(env, parsed.send))) : problem(400, parsed.problem);
}

function noStore(response: Response): Response {
  response.headers.set("cache-control", "no-store");
  return response;
}

async function getState(env: CoreEnv): Promise<ClusterState> {
  const now = Date.now();
  const [popStates, ownerRows] = await Promise.all([
    Promise.all(pops.map((pop) => getPopState(env, pop.name, pop.url))),
    getOwnerStates(env),
  ]);
  return { now, pops: popStates, owners: ownerRows, announcements: getAnnouncementCount() };
}

async function getPopState(env: CoreEnv, name: string, url: string): Promise<PopState> {
  const { source, keys, listed } = await getInspection(env, name).state();
  return { name, url, source, keys, listed };
}

async function getWaiting(env: CoreEnv): Promise<ClusterWaiting> {
  const backlogs = popNames.map(async (name) => ({ name, ...(await getInspection(env, name).waiting()) }));
  return { pops: await Promise.all(backlogs) };
}

async function getStoredUsage(...[{ query }, env]: Handler): Promise<Response> {
  const { rule } = query;
  if (typeof rule !== "string" || rule === "") {
    return problem(400, `"rule" is ${quote(rule)}; allowed: the name of a rule`);
  }

  const read = (id: CollectorId): Promise<number> =>
    env.KEY_OWNER.getByName(getCollectorName(rule, id)).readStoredUsage();
  return noStore(Response.json({ a: await read("a"), b: await read("b") } satisfies StoredUsage));
}

async function getOwnerStates(env: CoreEnv): Promise<CommandResult[]> {
  const rows = await Promise.all([...owners.keys()].map((name) => inspectOwner(env, name)));
  return rows.flat().sort((a, b) => a.rule.localeCompare(b.rule) || a.key.localeCompare(b.key));
}

/** Returns the rows of one owner. An owner without rows is removed from the list, unless it was called meanwhile. */
async function inspectOwner(env: CoreEnv, name: string): Promise<CommandResult[]> {
  const placement = owners.get(name);
  const callsBefore = placement?.callsStarted;
  // Each attempt uses a new stub, because a stub may stay broken after its object was reset.
  const inspect = () => env.KEY_OWNER.getByName(name).inspect();
  const rows = await inspect().catch(inspect);
  if (rows.length === 0 && placement?.callsRunning === 0 && placement.callsStarted === callsBefore) {
    owners.delete(name);
  }
  return rows.map((row) => ({
    rule: row.rule,
    key: row.key,
    epoch: row.epoch,
    window: row.window,
    count: row.count,
    lent: row.lent ?? 0,
    busy: row.busy ?? false,
    limit: row.limit,
    resetAt: row.resetAt,
    claimed: row.claimed,
    claimedBy: row.claimedBy,
    sources: row.sources,
    blockedUntil: row.blockedUntil,
    bannedUntil: row.bannedUntil,
    override: row.override === null ? null : { limit: row.override.limit, until: row.override.until },
  }));
}

async function injectFault(...[request, env]: Handler): Promise<Response> {
  const parsed = parseFault(await request.text(), popNames);
  if (!parsed.ok) {
    return problem(400, parsed.problem);
  }
  const { fault } = parsed;
  switch (fault.kind) {
    case "kill":
      return killOwner(env, fault.rule, fault.key);
    case "kill-hub":
      // The abort also rejects this call, so a rejection means success.
      await env.REGION_HUB.getByName(fault.region)
        .die()
        .catch(() => undefined);
      return Response.json({ kill: "hub", region: fault.region });
    case "stop-collector":
      stoppedCollectors.add(getCollectorName(fault.rule, fault.id));
      return Response.json({ stopCollector: fault.id, rule: fault.rule });
    case "cut":
      getLink(fault.link).break();
      return Response.json({ cut: fault.link });
    case "delay":
      getLink(fault.link).delayMs = fault.delayMs;
      return Response.json({ delayMs: fault.delayMs, link: fault.link });
    case "next":
      getLink(fault.link).arm(fault.next);
      return Response.json({ next: fault.next, link: fault.link });
    case "skew":
      if (fault.pop === undefined) {
        await setClocks(env, fault.skewMs);
      } else {
        await getInspection(env, fault.pop).skew(fault.skewMs);
      }
      return Response.json({ skewMs: fault.skewMs, pop: fault.pop });
    case "heal":
      restoreAll();
      stoppedCollectors.clear();
      await setClocks(env, 0);
      return Response.json({ heal: true });
  }
}

async function setClocks(env: CoreEnv, aheadMs: number): Promise<void> {
  setClock(aheadMs);
  await Promise.all(popNames.map((name) => getInspection(env, name).skew(aheadMs)));
}

async function killOwner(env: CoreEnv, rule: string, key: string): Promise<Response> {
  // In parallel, because each owner collects reports from the isolates before it replies.
  const found = await Promise.all(
    Array.from(owners.keys(), async (name) => ({ name, rows: await inspectOwner(env, name) })),
  );
  const owner = found.find(({ rows }) => rows.some((row) => row.rule === rule && row.key === key));
  if (owner === undefined) {
    return problem(404, `no owner of ${quote(key)} under the rule ${quote(rule)}`);
  }
  // The abort also rejects this call, so a rejection means success.
  await env.KEY_OWNER.getByName(owner.name)
    .die()
    .catch(() => undefined);
  return toEscapedJson({ kill: "owner", rule, key });
}

async function heartbeat(...[, env]: Handler): Promise<Response> {
  await Promise.all(popNames.map((name) => getInspection(env, name).heartbeat()));
  return Response.json({ watching: popNames.filter(isConnected) });
}

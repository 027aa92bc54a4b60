/** Replays an access log, and measures the effect on the requests that are within their limit. */
import { Client, DRAIN_MS, setUpScenario } from "./client.ts";
import { assignPops, type Log, percent, type Row, type Scenario } from "./scenario.ts";
import type { OpenClientWorld } from "./world.ts";

export interface AccessLogOptions {
  readonly log: Log;
  readonly isolates: readonly string[];
  readonly seed: number;
}

export interface AccessLogResult {
  readonly requests: number;
  /** The requests whose client is within the limit in every interval of one window that contains them. */
  readonly within: number;
  readonly withinWaited: number;
  readonly withinDenied: number;
  readonly denied: number;
  readonly falseRejections: number;
  readonly longestWaitMs: number;
  readonly calls: number;
}

const LIMIT = 60;
const WINDOW_MS = 60_000;
const RULES = [{ window: `${WINDOW_MS / 1_000}s`, limit: LIMIT }];

export function replayAccessLog(
  open: OpenClientWorld,
  { log, isolates, seed }: AccessLogOptions,
): AccessLogResult {
  const { world, rules, drawIsolate } = setUpScenario(open, { rules: RULES, isolates, seed });
  const clients = new Map<string, Client>();
  const isWithin = findWithinLimit(log);
  const offsetMs = world.now + 1_000 - (log[0]?.at ?? 0);
  let [within, withinWaited, withinDenied] = [0, 0, 0];
  log.forEach(({ client: name, at }, index) => {
    world.runUntil(at + offsetMs);
    const client = clients.get(name) ?? new Client(world, rules, name);
    clients.set(name, client);
    client.send(drawIsolate(), {}, ({ admitted, waited }) => {
      if (!isWithin[index]) {
        return;
      }
      within += 1;
      if (waited) {
        withinWaited += 1;
      }
      if (!admitted) {
        withinDenied += 1;
      }
    });
  });
  world.runUntil(world.now + DRAIN_MS);
  const figures = { requests: log.length, within, withinWaited, withinDenied, calls: world.calls };
  let [denied, falseRejections, longestWaitMs] = [0, 0, 0];
  for (const client of clients.values()) {
    denied += client.denied;
    falseRejections += client.falseRejections;
    longestWaitMs = Math.max(longestWaitMs, client.longestWaitMs);
  }
  return { ...figures, denied, falseRejections, longestWaitMs };
}

/** Returns for each request whether its client is within the limit in every interval of one window that contains it. */
function findWithinLimit(log: Log): readonly boolean[] {
  const within = log.map(() => true);
  /** The indexes of each client's requests in the last window. */
  const recent = new Map<string, number[]>();
  log.forEach(({ client, at }, index) => {
    const indexes = recent.get(client) ?? [];
    recent.set(client, indexes);
    indexes.push(index);
    while ((log[indexes[0] ?? index]?.at ?? 0) + WINDOW_MS <= at) {
      indexes.shift();
    }
    if (indexes.length > LIMIT) {
      for (const recentIndex of indexes) {
        within[recentIndex] = false;
      }
    }
  });
  return within;
}

export const ACCESS_LOG: Scenario = {
  description: `An access log under a limit of ${LIMIT} per minute: the effect on requests within the limit. Needs --log.`,
  seeds: 1,
  needsLog: true,
  table: (open, _seeds, log) =>
    [1, 2, 4].map((isolates): Row => {
      const site = replayAccessLog(open, { log, isolates: assignPops(isolates), seed: 1 });
      return {
        isolates,
        requests: site.requests,
        "within the limit": site.within,
        "of these waited": percent(site.withinWaited, site.within),
        "of these rejected": site.withinDenied,
        "all rejected": site.denied,
        "falsely rejected": site.falseRejections,
        longest: `${Math.round(site.longestWaitMs)} ms`,
        "calls per 1,000": Math.round((1_000 * site.calls) / site.requests),
      };
    }),
};

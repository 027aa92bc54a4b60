/** What a day of a site takes of the platform: its requests come as those of an access log do, and one rule covers them all. */
import { SOCKET_MESSAGES_PER_REQUEST, type Usage } from "../../cli/check/prices.ts";
import { estimateUsage } from "../../cli/check/usage.ts";
import type { LogEntry } from "../../cli/logs/entry.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { epochMs } from "../../shared/time.ts";
import { deriveSecret } from "../../worker/secret.ts";
import { addressOf } from "../tools/access-lines.ts";
import { playToday, type RestMessages } from "./at-rest.ts";
import { messagesOf } from "./comparisons.ts";
import { type Planned, schedule } from "./schedule.ts";
import { chargeAll, sendVirtual } from "./virtual.ts";
import { virtualPops } from "./virtual-pops.ts";

const SEED = 1;
const DAY_MS = 86_400_000;

export interface Site {
  readonly requests: number;
  readonly isolates: number;
  /** Isolates that each client comes to. */
  readonly spread: number;
}

/**
 * The days of a log, laid over each other until there are so many requests. Who comes on several days is a client on each, and
 * where the log has too few requests it comes again at other hours, from other clients.
 */
export function dayOf(entries: readonly LogEntry[], requests: number): readonly LogEntry[] {
  const clients = new Map<string, number>();
  const copies = Math.ceil(requests / entries.length);
  return Array.from({ length: requests }, (_, index) => {
    const entry = entries[index % entries.length] as LogEntry;
    const copy = Math.floor(index / entries.length);
    const who = `${copy} ${Math.floor(entry.at / DAY_MS)} ${entry.client}`;
    const rank = clients.get(who) ?? clients.size;
    clients.set(who, rank);
    const at = epochMs(DAY_MS + ((entry.at + Math.floor((copy * DAY_MS) / copies)) % DAY_MS));
    return { ...entry, at, client: addressOf(rank) };
  }).sort((a, b) => a.at - b.at);
}

/** @param day the requests of a day */
export async function playDay(
  day: readonly LogEntry[],
  rule: Rule,
  { isolates, spread }: Site,
): Promise<Pick<Usage, "objectRequests" | "rowsWritten">> {
  const pops = virtualPops([`${isolates}`]);
  const live = { rules: [rule], secret: await deriveSecret("keys", undefined) };
  const plan = schedule(day, { speed: 1, spread, seed: SEED, pops: pops.names.length });
  const requests = chargeAll(plan, DAY_MS, live);
  const run = await sendVirtual(requests, { ...live, pops, seed: SEED, start: DAY_MS });
  const { objectRequests, rowsWritten } = estimateUsage(messagesOf(run), requests.length, run.farthestHubMs);
  const reports = reportsOf(plan, isolates);
  return {
    objectRequests: objectRequests + Math.ceil(reports.socketMessages / SOCKET_MESSAGES_PER_REQUEST),
    rowsWritten: rowsWritten + reports.rowsWritten,
  };
}

/** What isolates report to hubs, and what those store of it. */
function reportsOf(plan: readonly Planned[], isolates: number): RestMessages {
  const busy = Array.from({ length: isolates }, () => new Set<number>());
  for (const { pop, atMs } of plan) busy[pop]?.add(Math.floor(atMs / 1_000));
  return playToday({ isolates, seconds: DAY_MS / 1_000, every: 1, busy });
}

/** Loads the usage of a rule's clients in one month. */
import type { State } from "../stream/state.ts";
import type { GetRoute, ViewSource } from "../view-loader.ts";
import { type Bar, DAY_MS } from "./traffic.ts";

/** A request reaches the collectors within this time. */
const USAGE_LAG_MS = 60_000;

/** Each collector reads a client's past days as one row each, and the current day by the hour. */
const CURRENT_DAY_ROWS = 100;

/** A rule, and a month as Unix time in milliseconds. */
export interface UsageQuery {
  readonly rule: string;
  readonly from: number;
  readonly to: number;
}

interface UsageReport {
  /** `null` if only one of the two collectors was reachable. */
  readonly differs: readonly string[] | null;
  /** The number of clients whose latest usage may be missing. */
  readonly pending?: number;
  readonly usage: readonly {
    readonly key: string;
    readonly from: string;
    readonly allowed: number;
    readonly rejected: number;
  }[];
}

export interface ClientUsage {
  readonly key: string;
  allowed: number;
  rejected: number;
}

export interface UsageSummary {
  readonly days: readonly Bar[];
  /** The highest usage first. */
  readonly clients: readonly ClientUsage[];
  readonly isComplete: boolean;
  /** The past days on which the collectors disagree. */
  readonly differingDays: readonly string[];
  readonly pending: number;
  readonly clientDays: number;
}

function summarize({ usage, differs, pending = 0 }: UsageReport, from: number, to: number): UsageSummary {
  const days = Array.from({ length: (to - from) / DAY_MS }, (_, day) => ({
    at: from + day * DAY_MS,
    requests: 0,
    rejected: 0,
  }));
  const byKey = new Map<string, ClientUsage>();
  for (const { key, from: start, allowed, rejected } of usage) {
    const day = days[Math.floor((Date.parse(start) - from) / DAY_MS)];
    if (day === undefined) {
      continue;
    }
    day.requests += allowed + rejected;
    day.rejected += rejected;
    const client = byKey.get(key) ?? { key, allowed: 0, rejected: 0 };
    byKey.set(key, client);
    client.allowed += allowed;
    client.rejected += rejected;
  }
  const clients = [...byKey.values()].sort((a, b) => b.allowed - a.allowed || b.rejected - a.rejected);
  const today = new Date().toISOString().slice(0, 10);
  const differingDays = (differs ?? []).map((time) => time.slice(0, 10)).filter((day) => day < today);
  return { days, clients, isComplete: differs !== null, differingDays, pending, clientDays: usage.length };
}

export function getMonth(now: number, monthsAgo: number): Omit<UsageQuery, "rule"> {
  const today = new Date(now);
  const getStart = (ago: number): number => Date.UTC(today.getUTCFullYear(), today.getUTCMonth() - ago);
  return { from: getStart(monthsAgo), to: getStart(monthsAgo - 1) };
}

export const buildUsageRoute = ({ rule, from, to }: UsageQuery): string =>
  `usage?${new URLSearchParams({ rule, from: new Date(from).toISOString(), to: new Date(to).toISOString() })}`;

/** Returns the decisions that the hubs have counted so far. */
const countDecisions = ({ counts }: State): number =>
  [...counts.values()]
    .flatMap(({ pops }) => pops.flatMap(({ rules }) => Object.values(rules).flat()))
    .reduce((sum, count) => sum + count, 0);

export const createUsageSource = (
  state: State,
  get: GetRoute,
  query: UsageQuery,
): ViewSource<UsageSummary> => ({
  async load() {
    const response = await get(buildUsageRoute(query));
    return summarize((await response.json()) as UsageReport, query.from, query.to);
  },
  countRows: ({ clients, clientDays }) => 2 * clientDays + CURRENT_DAY_ROWS * clients.length,
  // The metrics count a request under only one of its rules, so any decision may have changed the usage.
  getVersion: () => (state.now < query.to ? String(countDecisions(state)) : "ended"),
  lagMs: USAGE_LAG_MS,
});

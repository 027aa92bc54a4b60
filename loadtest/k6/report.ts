/** Reports a run's claims, waiting requests and overshoot. */

import { formatCount, formatNumber, formatShortDuration, formatTable } from "../../cli/terminal/columns.ts";
import type { ClusterState } from "../cluster/types.ts";
import type { Plan } from "./plans.ts";
import { getBound } from "./rules.ts";
import { THRESHOLDS_FAILED } from "./runner/run.ts";
import { formatSoakRows, type SoakReport } from "./soak/report.ts";

export interface LimiterReport {
  readonly script: string;
  /** `k6 v1.8.1`, or `built-in`. */
  readonly runner: string;
  readonly exitCode: number;
  readonly pops: readonly string[];
  readonly limit: number;
  readonly threshold: number;
  readonly windowSeconds: number;
  /** The most windows that the run can have touched. */
  readonly windows: number;
  /** The guaranteed maximum for one client in one window. */
  readonly bound: number;
  readonly admitted: number;
  readonly denied: number;
  /** Requests that waited for their client's owner, and their share. */
  readonly waited: number;
  readonly waitedShare: number;
  /** Clients that have an owner. */
  readonly claims: number;
  /** The requests that were allowed beyond the limit, summed over all clients. */
  readonly excess: number;
  /** Only for a soak test. */
  readonly soak?: SoakReport;
}

export interface RunResult {
  readonly script: string;
  readonly runner: string;
  readonly exitCode: number;
  readonly plan: Plan;
  readonly pops: readonly string[];
  readonly windows: number;
  readonly counters: ReadonlyMap<string, number>;
  readonly state: ClusterState;
  readonly soak?: SoakReport | undefined;
}

/** Returns `undefined` if the runner reported no counters. */
export function createReport({ counters, state, plan, soak, ...run }: RunResult): LimiterReport | undefined {
  if (counters.size === 0) {
    return undefined;
  }
  const getCount = (name: string): number => counters.get(name) ?? 0;
  const [admitted, denied, waited] = [getCount("admitted"), getCount("denied"), getCount("waited")];
  const soakFailed = soak !== undefined && soak.failures.length > 0;
  return {
    ...run,
    exitCode: run.exitCode === 0 && soakFailed ? THRESHOLDS_FAILED : run.exitCode,
    limit: plan.limit,
    threshold: plan.threshold,
    windowSeconds: plan.windowSeconds,
    bound: getBound(plan, run.pops.length),
    admitted,
    denied,
    waited,
    waitedShare: admitted + denied === 0 ? 0 : waited / (admitted + denied),
    claims: new Set(state.owners.map(({ key }) => key)).size,
    excess: getOvershoot(counters, plan.limit * run.windows),
    ...(soak !== undefined && { soak }),
  };
}

/**
 * Uses the script's counter `excess`, or else its counters for each client. Any other script spreads its requests
 * evenly over the clients in its counter `clients`, or has only one client.
 */
function getOvershoot(counters: ReadonlyMap<string, number>, quota: number): number {
  const own = counters.get("excess");
  if (own !== undefined) {
    return own;
  }
  const getExcess = (admitted: number): number => Math.max(0, admitted - quota);
  const clients = Array.from(counters).filter(([name]) => name.startsWith("admitted{client:"));
  if (clients.length > 0) {
    return clients.reduce((sum, [, admitted]) => sum + getExcess(admitted), 0);
  }
  return Math.max(0, (counters.get("admitted") ?? 0) - quota * (counters.get("clients") ?? 1));
}

export function formatReport(report: LimiterReport): string {
  const { admitted, denied, pops, limit, windowSeconds, threshold, windows, bound } = report;
  const rows = [
    [
      "limiter",
      `${limit} per ${formatShortDuration(1_000 * windowSeconds)}, threshold ${threshold}, at ${pops.join(" ")}`,
    ],
    ["requests", `${formatNumber(admitted)} allowed, ${formatNumber(denied)} rejected`],
    ["claims", `${formatCount(report.claims, "client")} with an owner`],
    ["waited", `${(100 * report.waitedShare).toFixed(1)} % (${formatNumber(report.waited)}) for an owner`],
    [
      "overshoot",
      `${formatNumber(report.excess)} beyond the limit. The maximum is ${bound - limit} per client and window, and the run touched ${formatCount(windows, "window")}`,
    ],
    ...(report.soak === undefined ? [] : formatSoakRows(report.soak)),
  ];
  return `${formatTable(rows, 2)}\n`;
}

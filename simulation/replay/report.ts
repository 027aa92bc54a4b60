/** Adds the measurements of the simulated POPs to the report of `onecount replay`. */

import { getMaxAllowedRequests } from "../../cli/traffic/replay/max-requests.ts";
import { buildReport } from "../../cli/traffic/replay/report/build-report.ts";
import type { DecisionRow, ReplayReport } from "../../cli/traffic/replay/report/report.ts";
import type { ReplaySetup } from "../../cli/traffic/replay/rules.ts";
import type { ReplayResult } from "../../cli/traffic/replay/run.ts";
import { percentile } from "../tools/statistics.ts";
import type { DesignResult } from "./comparisons.ts";
import type { Accuracy } from "./measure.ts";
import type { ReplayOptions } from "./options.ts";
import type { DecidedRequest } from "./virtual.ts";

const DECISIONS = ["credit", "owner", "blocked", "degraded", "unlimited"] as const;

export interface Report extends ReplayReport {
  /** The results of Onecount and of two simpler designs, for the same requests. */
  readonly compared: readonly DesignResult[];
}

export interface Measurements extends Pick<Report, "compared"> {
  /** The virtual time of the first request. */
  readonly start: number;
  readonly pops: readonly string[];
  readonly requests: readonly DecidedRequest[];
  readonly accuracy: readonly Accuracy[];
}

export function createReport(
  setup: ReplaySetup,
  options: ReplayOptions,
  result: ReplayResult,
  { start, pops, requests, accuracy, compared }: Measurements,
): Report {
  const report = buildReport(setup, options, result, start);
  const { spread, seed } = options;
  const statuses: Record<string, number> = {};
  for (const { status } of requests) {
    statuses[status] = (statuses[status] ?? 0) + 1;
  }
  const admitted = statuses[200] ?? 0;
  const tookMs = requests.reduce((last, request) => Math.max(last, request.planned.atMs + request.tookMs), 0);
  return {
    ...report,
    admitted,
    denied: requests.length - admitted,
    statuses,
    rules: report.rules.map((reported) => {
      const { rule, ...measured } = accuracy.find(({ rule }) => rule.name === reported.name) as Accuracy;
      return { ...reported, ...measured, bound: getMaxAllowedRequests(rule, spread) };
    }),
    decisions: summarizeLatency(requests),
    run: { ...report.run, startedAt: new Date(start).toISOString(), tookMs, pops, spread, seed },
    compared,
  };
}

/** Returns one row for each way in which requests were decided. */
function summarizeLatency(requests: readonly DecidedRequest[]): readonly DecisionRow[] {
  return DECISIONS.flatMap((decision) => {
    const times = requests.filter(({ how }) => how === decision).map(({ tookMs }) => tookMs);
    if (times.length === 0) {
      return [];
    }
    return [
      { decision, requests: times.length, p50Ms: percentile(times, 0.5), p99Ms: percentile(times, 0.99) },
    ];
  });
}

/** The report: that of the published replay, with what was measured of a cluster. */
import { buildReport } from "../../cli/replay/build-report.ts";
import { getMaxAllowedRequests } from "../../cli/replay/max-requests.ts";
import type { ReplayReport } from "../../cli/replay/report.ts";
import type { ReplayResult } from "../../cli/replay/run.ts";
import type { Counting } from "./comparisons.ts";
import { type Accuracy, decisionTimes, percentile } from "./measure.ts";
import type { ReplayOptions } from "./options.ts";
import type { Played } from "./replay.ts";
import type { ReplayRules } from "./rules.ts";

export interface Report extends ReplayReport {
  /** Only of a run in virtual time: the same requests under this and two other ways of counting. */
  readonly compared?: readonly Counting[];
}

export function reportOf(
  rules: ReplayRules,
  wish: ReplayOptions,
  outcome: ReplayResult,
  { sent, accuracy, run, compared }: Played,
): Report {
  const answer = buildReport(rules, wish, outcome, 0);
  const { speed, spread, seed, cluster } = wish;
  const statuses = sent.flatMap(({ answer }) => ("status" in answer ? [answer] : []));
  const decided = statuses.filter(({ decision }) => decision !== undefined);
  const late = sent.map(({ lateMs }) => lateMs);
  const decisions = decisionTimes(sent);
  return {
    ...answer,
    admitted: decided.filter(isAdmitted).length,
    denied: decided.filter((one) => !isAdmitted(one)).length,
    statuses: tally(statuses.map(({ status }) => String(status))),
    undecided: statuses.length - decided.length,
    failures: tally(sent.flatMap(({ answer }) => ("failure" in answer ? [answer.failure] : []))),
    rules: answer.rules.map((one) => {
      const { rule, ...measured } = accuracy.find(({ rule }) => rule.name === one.name) as Accuracy;
      const window = rules.windows.get(one.name) ?? one.window;
      return { ...one, ...measured, window, bound: getMaxAllowedRequests(rule, spread) };
    }),
    decisions,
    late: { p50Ms: percentile(late, 0.5), p99Ms: percentile(late, 0.99), maxMs: percentile(late, 1) },
    keptPace: keptPace(
      { late: { p99Ms: percentile(late, 0.99) }, decisions },
      accuracy.map(({ rule }) => rule.window),
    ),
    run: { ...answer.run, ...run, speed, spread, seed, ...(cluster !== undefined && { cluster }) },
    ...(compared !== undefined && { compared }),
  };
}

/** 429 is a denial, 503 the answer of a rule that fails closed. */
export const isAdmitted = ({ status }: { readonly status: number }): boolean =>
  status !== 429 && status !== 503;

function tally(names: readonly string[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1;
  return counts;
}

/** Share of the shortest window that requests may be late in all before counts per window are blurred. */
const BLUR_MAX = 0.01;

/** Whether the sender's lateness and the answers that need no I/O together stay small against the windows. */
export function keptPace(
  {
    late,
    decisions,
  }: { readonly late: Pick<ReplayReport["late"], "p99Ms"> } & Pick<ReplayReport, "decisions">,
  windowsMs: readonly number[],
): boolean {
  const local = decisions.find(({ decision }) => decision === "credit" || decision === "blocked");
  return late.p99Ms + (local?.p50Ms ?? 0) <= BLUR_MAX * Math.min(...windowsMs);
}

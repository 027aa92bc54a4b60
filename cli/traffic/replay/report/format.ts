/** The report's wording, shared by the terminal output and the HTML page. */

import { ALGORITHMS } from "../../../../shared/algorithms/table.ts";
import { formatCount, formatNumber } from "../../../terminal/columns.ts";
import { formatLogText } from "../../logs/display.ts";
import { describeLogProblems } from "../../logs/summary.ts";
import { DISTINCT_PATHS_MAX } from "../client-history.ts";
import type { LogGap } from "../gaps.ts";
import type {
  ClientReport,
  DenialReport,
  LimitRow,
  ReplayReport,
  RequestCount,
  RuleReport,
} from "./report.ts";

/** Under a rule that counts by IP address, a client is shown as just that address. */
export const formatClientName = (key: string): string =>
  formatLogText(key.startsWith("ip=") && !key.includes("&") ? key.slice(3) : key);

export const formatLimit = ({ limit, window }: Pick<LimitRow, "limit" | "window">): string =>
  `${formatNumber(limit)} per ${window}`;

export const formatPercent = (part: number, whole: number): string => {
  const percent = whole === 0 ? 0 : (100 * part) / whole;
  return `${percent > 0 && percent < 10 ? percent.toFixed(1) : Math.round(percent)} %`;
};

/** Describes which requests share a counter under a rule. */
export function formatKeyScope({ key }: RuleReport): string {
  if (key.join() === "all") {
    return "for all clients together";
  }
  return `for each ${key.map((part) => (part === "ip" ? "IP address" : part.replace(":", " "))).join(" and ")}`;
}

/** Summarizes what a rule would do, in one sentence. */
export function formatVerdict(rule: RuleReport): string {
  if (rule.requests === 0) {
    return "matches no requests";
  }
  if (rule.denied === 0) {
    const [closest] = rule.nearest;
    const near =
      closest === undefined
        ? "no client used half of the limit"
        : `the busiest client used ${formatPeakUsage(closest, rule)}`;
    return `would reject no requests: ${near}`;
  }
  return `would reject ${formatNumber(rule.denied)} of ${formatCount(rule.requests, "request")}, from ${formatCount(rule.deniedClients, "client")}`;
}

/**
 * Formats a client's peak usage. A rule with plans has several limits, so only a percentage can be shown for
 * it.
 */
export const formatPeakUsage = (
  { peak }: ClientReport,
  { limit, algorithm, admittedPerWindowMax }: RuleReport,
): string =>
  ALGORITHMS[algorithm].hasBurst || admittedPerWindowMax > limit
    ? formatPercent(peak, 1)
    : `${formatNumber(Math.round(peak * limit))} of ${formatNumber(limit)}`;

/** `2026-01-12 07:27:00`. */
export const formatTimestamp = (iso: string): string => iso.replace("T", " ").replace(/(\.\d+)?Z$/, "");

export interface PathList {
  readonly title: string;
  readonly paths: readonly RequestCount[];
  /** A note on the paths that are not listed. Empty if all are listed. */
  readonly others: string;
}

export const buildPathList = (title: string, paths: readonly RequestCount[], total: number): PathList => {
  const prefix = total < DISTINCT_PATHS_MAX ? "" : "at least ";
  const others =
    total > paths.length ? `and ${prefix}${formatCount(total - paths.length, "other path")}` : "";
  return { title, paths, others };
};

/** Lists a client's rejected requests with their time range, and the requests that used up its quota. */
export function buildDenialLists(denials: DenialReport | undefined): readonly PathList[] {
  if (denials === undefined) {
    return [];
  }
  const { first, last, paths, pathCount, usedBy, usedByCount } = denials;
  const when =
    first === last
      ? `at ${formatTimestamp(first)}`
      : `from ${formatTimestamp(first)} to ${formatTimestamp(last)}`;
  return [
    buildPathList(`rejected ${when}:`, paths, pathCount),
    ...(usedBy.length === 0 ? [] : [buildPathList("the quota was used by:", usedBy, usedByCount)]),
  ];
}

const formatGap = ({ rule, lacks, instead }: LogGap): string =>
  `Rule ${rule}: the log does not record ${lacks}, so ${instead}.`;

/** Returns the caveats of a report: gaps in the log, notes, warnings and skipped lines. */
export const getCaveats = ({ gaps, notes, log }: ReplayReport): readonly string[] => [
  ...gaps.map(formatGap),
  ...notes,
  ...describeLogProblems(log.files),
];

/** Names a client's most frequent request if it is the majority, and otherwise the number of paths. */
export function formatMainActivity({ requests, paths: [top], pathCount }: ClientReport): string {
  if (top !== undefined && top.requests > requests / 2) {
    return `${top.requests < requests ? "mostly " : ""}${formatLogText(top.text)}`;
  }
  return `${pathCount < DISTINCT_PATHS_MAX ? "" : "at least "}${formatCount(pathCount, "different path")}`;
}

/** The report's wording, shared by the terminal output and the HTML page. */

import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { formatLogText } from "../logs/display.ts";
import { formatCount, formatNumber } from "../terminal/columns.ts";
import { DISTINCT_PATHS_MAX } from "./client-history.ts";
import type { LogGap } from "./gaps.ts";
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
  if (key.join() === "all") return "for all clients together";
  return `for each ${key.map((part) => (part === "ip" ? "address" : part.replace(":", " "))).join(" and ")}`;
}

/** Summarizes what a rule would do, in one sentence. */
export function formatVerdict(rule: RuleReport): string {
  if (rule.requests === 0) return "covers none of the requests";
  if (rule.denied === 0) {
    const [closest] = rule.nearest;
    const near =
      closest === undefined
        ? "nobody came to half of it"
        : `the closest came to ${formatPeakUsage(closest, rule)}`;
    return `would deny nobody: ${near}`;
  }
  return `would deny ${formatCount(rule.deniedClients, "client")}, ${formatNumber(rule.denied)} of ${formatCount(rule.requests, "request")}`;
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
  if (denials === undefined) return [];
  const { first, last, paths, pathCount, usedBy, usedByCount } = denials;
  const when =
    first === last
      ? `at ${formatTimestamp(first)}`
      : `from ${formatTimestamp(first)} to ${formatTimestamp(last)}`;
  return [
    buildPathList(`denied ${when}:`, paths, pathCount),
    ...(usedBy.length === 0 ? [] : [buildPathList("the limit was used up by:", usedBy, usedByCount)]),
  ];
}

export const formatGap = ({ rule, lacks, instead }: LogGap): string =>
  `rule ${rule}: the log does not have ${lacks}, so ${instead}`;

/**
 * If a larger fraction of the lines is skipped, the report may not cover the requests that the user meant.
 */
const SKIPPED_FRACTION_MAX = 0.1;
const EXAMPLE_LINES = 3;

/** Returns the log parser's warnings, and examples of skipped lines if there are many. */
export function getLogWarnings({ log }: ReplayReport): readonly string[] {
  return log.files.flatMap(({ path, lines, leftOut, reasons, warnings }) => {
    const parserWarnings = warnings.map((warning) => `${formatLogText(path)}: ${warning}`);
    if (leftOut <= SKIPPED_FRACTION_MAX * lines) return parserWarnings;
    const examples = reasons
      .flatMap(({ problem, shown: samples }) => samples.map((line) => ({ problem, ...line })))
      .sort((a, b) => a.lineNumber - b.lineNumber)
      .slice(0, EXAMPLE_LINES);
    const exampleLines = examples.map(
      ({ lineNumber, problem, text }) => `line ${lineNumber}: ${problem}: ${text}`,
    );
    const head = `${formatLogText(path)}: ${formatNumber(leftOut)} of ${formatCount(lines, "line")} were left out (${formatPercent(leftOut, lines)}), such as`;
    return [...parserWarnings, [head, ...exampleLines].join("\n  ")];
  });
}

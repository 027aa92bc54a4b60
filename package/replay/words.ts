/** What the answer says in words, on a terminal and on the page. */
import { visible } from "../../shared/quote.ts";
import { count, number } from "../cli/columns.ts";
import type { Gap } from "./gaps.ts";
import type { Answer, ClientStory, Counted, Denials, LimitRow, RuleAnswer } from "./report.ts";
import { DIFFERENT_MAX } from "./stories.ts";

/** Characters of a text from the log that are shown. */
const SHOWN_CHARS = 120;

/** A text from the log, so that no character of it does anything but to be seen. */
export const shown = (text: string): string =>
  visible(text.length > SHOWN_CHARS ? `${text.slice(0, SHOWN_CHARS - 1)}…` : text);

/** A client under a rule that counts by addresses is its address. */
export const clientName = (key: string): string =>
  shown(key.startsWith("ip=") && !key.includes("&") ? key.slice(3) : key);

export const quota = ({ limit, window }: Pick<LimitRow, "limit" | "window">): string =>
  `${number(limit)} per ${window}`;

export const share = (part: number, whole: number): string => {
  const percent = whole === 0 ? 0 : (100 * part) / whole;
  return `${percent > 0 && percent < 10 ? percent.toFixed(1) : Math.round(percent)} %`;
};

/** Whom a rule counts together. */
export function eachOf({ key }: RuleAnswer): string {
  if (key.join() === "all") return "for all clients together";
  return `for each ${key.map((part) => (part === "ip" ? "address" : part.replace(":", " "))).join(" and ")}`;
}

/** What a rule would do, in one sentence. */
export function verdict(rule: RuleAnswer): string {
  if (rule.requests === 0) return "covers none of the requests";
  if (rule.denied === 0) {
    const [closest] = rule.nearest;
    const near =
      closest === undefined ? "nobody came to half of it" : `the closest came to ${used(closest, rule)}`;
    return `would deny nobody: ${near}`;
  }
  return `would deny ${count(rule.deniedClients, "client")}, ${number(rule.denied)} of ${count(rule.requests, "request")}`;
}

/** How much of a limit a client used: a rule with plans has several, so that only the share can be told. */
export const used = (
  { peak }: ClientStory,
  { limit, algorithm, admittedPerWindowMax }: RuleAnswer,
): string =>
  algorithm === "token-bucket" || admittedPerWindowMax > limit
    ? share(peak, 1)
    : `${number(Math.round(peak * limit))} of ${number(limit)}`;

/** `2026-01-12 07:27:00`. */
export const moment = (iso: string): string => iso.replace("T", " ").replace(/(\.\d+)?Z$/, "");

export interface PathList {
  readonly title: string;
  readonly paths: readonly Counted[];
  /** Empty if all are listed. */
  readonly others: string;
}

export const pathList = (title: string, paths: readonly Counted[], all: number): PathList => {
  const least = all < DIFFERENT_MAX ? "" : "at least ";
  const others = all > paths.length ? `and ${least}${count(all - paths.length, "other path")}` : "";
  return { title, paths, others };
};

/** What a client was denied and when, and what used its limit up. */
export function denialLists(denials: Denials | undefined): readonly PathList[] {
  if (denials === undefined) return [];
  const { first, last, paths, pathCount, usedBy, usedByCount } = denials;
  const when = first === last ? `at ${moment(first)}` : `from ${moment(first)} to ${moment(last)}`;
  return [
    pathList(`denied ${when}:`, paths, pathCount),
    ...(usedBy.length === 0 ? [] : [pathList("the limit was used up by:", usedBy, usedByCount)]),
  ];
}

export const gapText = ({ rule, lacks, instead }: Gap): string =>
  `rule ${rule}: the log does not have ${lacks}, so ${instead}`;

/** Beyond it the answer may be about other requests than were meant. */
const LEFT_OUT_MAX = 0.1;
const LINES_TOLD = 3;

/** Warnings of who read the log, and lines that were left out if they are many. */
export function logWarnings({ log }: Answer): readonly string[] {
  return log.files.flatMap(({ path, lines, leftOut, reasons, warnings }) => {
    const own = warnings.map((warning) => `${shown(path)}: ${warning}`);
    if (leftOut <= LEFT_OUT_MAX * lines) return own;
    const examples = reasons
      .flatMap(({ problem, shown: some }) => some.map((line) => ({ problem, ...line })))
      .sort((a, b) => a.lineNumber - b.lineNumber)
      .slice(0, LINES_TOLD);
    const told = examples.map(({ lineNumber, problem, text }) => `line ${lineNumber}: ${problem}: ${text}`);
    const head = `${shown(path)}: ${number(leftOut)} of ${count(lines, "line")} were left out (${share(leftOut, lines)}), such as`;
    return [...own, [head, ...told].join("\n  ")];
  });
}

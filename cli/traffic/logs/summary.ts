/** Statistics on the parsed and skipped lines of each log. */
import { formatCount, formatNumber } from "../../terminal/columns.ts";
import { formatLogText } from "./display.ts";

export interface LogSummary {
  readonly files: readonly FileSummary[];
}

export interface FileSummary {
  /** The path as given. "-" is standard input. */
  readonly path: string;
  /** The name of the detected format, such as `CSV`. */
  readonly kind: string;
  /**
   * The number of lines that should hold a request: `parsed` plus `leftOut` (skipped). Empty lines, headers
   * and comments are not counted. A JSON record counts as one line, however many it spans.
   */
  readonly lines: number;
  readonly parsed: number;
  readonly leftOut: number;
  /** Why lines were skipped, with the most frequent reason first. */
  readonly reasons: readonly SkippedLines[];
  /** Warnings for the user about what may make the result misleading, with the option that helps. */
  readonly warnings: readonly string[];
  /** Whether the IP addresses were masked, so that each client is a network. */
  readonly masked: boolean;
  /** Set if the log has only a sample of the requests, to the most requests that one row stands for. */
  readonly sampleInterval?: number;
}

export interface SkippedLines {
  readonly problem: string;
  readonly count: number;
  /** The first three lines that were skipped for this reason. */
  readonly shown: readonly ExampleLine[];
}

export interface ExampleLine {
  readonly lineNumber: number;
  /** Escaped and truncated, so that it is safe to print to a terminal. */
  readonly text: string;
}

/** `199 lines read, 19 skipped`. */
export function formatLineCounts(files: readonly FileSummary[]): string {
  const sum = (field: "lines" | "leftOut"): number => files.reduce((total, file) => total + file[field], 0);
  return `${formatCount(sum("lines"), "line")} read, ${formatNumber(sum("leftOut"))} skipped`;
}

/** Returns each file's warnings, and every reason for which it had lines skipped, with an example. */
export function describeLogProblems(files: readonly FileSummary[]): readonly string[] {
  return files.flatMap(({ path, lines, leftOut, reasons, warnings }) => {
    const skipped = [
      `Skipped ${formatNumber(leftOut)} of ${formatCount(lines, "line")}.`,
      ...reasons.map(({ problem, count, shown: [first] }) => {
        const example = first === undefined ? "" : ` (line ${first.lineNumber}: ${first.text})`;
        return `${formatNumber(count)} × ${problem}${example}`;
      }),
    ].join("\n    ");
    return [...warnings, ...(leftOut > 0 ? [skipped] : [])].map((text) => `${formatLogText(path)}: ${text}`);
  });
}

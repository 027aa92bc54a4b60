/** Statistics on the parsed and skipped lines of each log. */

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

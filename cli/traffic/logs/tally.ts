/** Counts a file's parsed and skipped lines, and keeps examples of the skipped ones. */
import { formatNumber } from "../../terminal/columns.ts";
import { EXAMPLE_CHARS_MAX, EXAMPLES_PER_REASON, REASONS_MAX } from "./bounds.ts";
import type { ExampleLine, SkippedLines } from "./summary.ts";

interface Reason extends SkippedLines {
  count: number;
  readonly shown: ExampleLine[];
}

export class LineTally {
  parsed = 0;
  leftOut = 0;
  readonly #reasons = new Map<string, Reason>();
  #garbled: { readonly firstLine: number; count: number } | undefined;

  /** A line with invalid bytes still counts, because clients do send such bytes. */
  checkEncoding(line: string, lineNumber: number): void {
    if (line.includes("\ufffd")) {
      this.#garbled ??= { firstLine: lineNumber, count: 0 };
      this.#garbled.count++;
    }
  }

  recordSkipped(problem: string, line: string, lineNumber: number): void {
    this.leftOut++;
    const key = this.#reasons.has(problem) || this.#reasons.size < REASONS_MAX ? problem : "other reasons";
    const reason = this.#reasons.getOrInsertComputed(key, () => ({ problem: key, count: 0, shown: [] }));
    reason.count++;
    if (reason.shown.length < EXAMPLES_PER_REASON) {
      reason.shown.push({ lineNumber, text: escapeLine(line) });
    }
  }

  /** The reasons for skipping, with the most frequent first. */
  get reasons(): readonly SkippedLines[] {
    return [...this.#reasons.values()].sort((a, b) => b.count - a.count);
  }

  getWarnings(): readonly string[] {
    if (this.#garbled === undefined) {
      return [];
    }

    const { firstLine, count } = this.#garbled;
    const more = count > 1 ? ` and ${formatNumber(count - 1)} more` : "";
    return [
      `Line ${firstLine}${more}: a character is not valid UTF-8, so a rule that names it does not match. If the encoding is Windows-1252, save the log as UTF-8.`,
    ];
  }
}

/** Logs contain attacker-controlled input, so control characters must never reach the terminal. */
function escapeLine(line: string): string {
  // Escaping never shortens the text, so the rest of the line would be truncated anyway.
  const escaped = line.slice(0, EXAMPLE_CHARS_MAX + 1).replace(/[^\x20-\x7e]/gu, (char) => {
    const code = char.codePointAt(0) ?? 0;
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
  });
  return escaped.length > EXAMPLE_CHARS_MAX ? `${escaped.slice(0, EXAMPLE_CHARS_MAX - 1)}…` : escaped;
}

/** Helpers for editing text so that insertions match its line endings and indentation. */

/** Returns the text's line ending. If the text mixes both kinds, returns the more frequent one. */
export function detectLineEnding(text: string): "\n" | "\r\n" {
  const lineCount = text.split("\n").length - 1;
  return text.split("\r\n").length - 1 > lineCount / 2 ? "\r\n" : "\n";
}

/** Returns the indentation of the line that contains an offset. */
export function getIndentAt(text: string, offset: number): string {
  const start = text.lastIndexOf("\n", offset - 1) + 1;
  return /^[ \t]*/.exec(text.slice(start, offset))?.[0] ?? "";
}

/** Whether only whitespace precedes an offset on its line. */
export const isFirstOnLine = (text: string, offset: number): boolean =>
  /(?:^|\n)[ \t]*$/.test(text.slice(0, offset));

/** Applies edits whose offsets all refer to the original text. */
export function applyEdits(text: string, edits: readonly TextEdit[]): string {
  let changed = text;
  // Apply from the end, so that earlier offsets stay valid. Edits at the same offset appear in the order
  // given.
  const sorted = edits.map((edit, index) => ({ ...edit, index }));
  sorted.sort((a, b) => b.start - a.start || b.index - a.index);
  for (const { start, end = start, text: added } of sorted) {
    changed = changed.slice(0, start) + added + changed.slice(end);
  }
  return changed;
}

export interface TextEdit {
  readonly start: number;
  /** Defaults to `start`, which makes the edit an insertion. */
  readonly end?: number;
  readonly text: string;
}

/** Removes a piece of a configuration's text. */
import { getIndentAt, isFirstOnLine, type TextEdit } from "../config/edit/layout.ts";

/** Also removes the spaces after the range, and its line if nothing else is on it. */
export function removeRange(text: string, start: number, end: number): TextEdit {
  const [, spaces = "", lineEnd] = /^([ \t]*)(\r?\n)?/.exec(text.slice(end)) ?? [];
  return lineEnd !== undefined && isFirstOnLine(text, start)
    ? { start: start - getIndentAt(text, start).length, end: end + spaces.length + lineEnd.length, text: "" }
    : { start, end: end + spaces.length, text: "" };
}

/** Formats the lines that `init` writes as Biome and Prettier would, so that a project's checks keep passing. */
import type { FileChange } from "../../config/edit/files.ts";
import { applyEdits, detectLineEnding, getIndentAt, type TextEdit } from "../../config/edit/layout.ts";
import { type BracketList, findCodeLists, findJsonLists } from "./bracket-lists.ts";
import { detectStep, type ProjectStyle } from "./project-style.ts";

const JSON_FILE = /\.jsonc?$/;
const CODE_FILE = /\.[cm]?[jt]sx?$/;
const MINIFIED_JSON = /^\s*\{"/;

/** Lines that the file already has stay as they are. */
export function formatChange(change: FileChange, style: ProjectStyle): FileChange {
  const { file, before = "", after } = change;
  const isJson = JSON_FILE.test(file);
  if (isJson ? MINIFIED_JSON.test(before) : !CODE_FILE.test(file)) {
    return change;
  }

  const step = detectStep(before) ?? style.step;
  const oldLines = new Set(before.split(/\r?\n/));
  const findLists = (text: string): readonly BracketList[] =>
    isJson ? findJsonLists(text) : findCodeLists(file, text);

  let text = change.before === undefined ? reindent(after, step) : after;
  for (;;) {
    const isNew = ({ open }: BracketList): boolean => !oldLines.has(getLineAt(text, open).text);
    const list = findListToSpread(text, findLists(text).filter(isNew), style.lineWidth);
    if (list === undefined) {
      break;
    }
    text = applyEdits(text, [spreadList(text, list, step, isJson ? "" : ",")]);
  }

  if (file.endsWith(".jsonc") && style.hasJsoncCommas) {
    text = addLastCommas(text, before);
  }
  return { ...change, after: text };
}

function reindent(text: string, step: string): string {
  const own = detectStep(text);
  return own === undefined ? text : text.replace(/^[ \t]+/gm, (indent) => indent.replaceAll(own, step));
}

function getLineAt(text: string, offset: number): { readonly start: number; readonly text: string } {
  const start = text.lastIndexOf("\n", offset) + 1;
  return { start, text: /^[^\r\n]*/.exec(text.slice(start))?.[0] ?? "" };
}

/** Both formatters count a tab as two columns. */
const measure = (text: string): number => text.replaceAll("\t", "  ").length;

function isOneLineWithoutComments(text: string, { open, close, items }: BracketList): boolean {
  const gapStarts = [open, ...items.map(({ end }) => end)];
  const gaps = gapStarts.map((start, index) => text.slice(start, items[index]?.start ?? close));
  return !text.slice(open, close).includes("\n") && !gaps.join("").includes("/");
}

/** Returns the outermost one-line list that makes its line too long, or that is or contains a table. */
function findListToSpread(
  text: string,
  lists: readonly BracketList[],
  lineWidth: number,
): BracketList | undefined {
  const inline = lists.filter((list) => isOneLineWithoutComments(text, list));

  return inline.find(({ open, close }) => {
    // The line can also break inside the next list, so the text after that list's bracket does not count.
    const line = getLineAt(text, open);
    const code = line.text.replace(/\s+\/\/ .*/, "");
    const next = inline.find((other) => other.open > close && other.open < line.start + code.length);
    const isTooLong = measure(code.slice(0, next && next.open + 1 - line.start)) > lineWidth;
    return isTooLong || inline.some((other) => other.isTable && other.open >= open && other.close <= close);
  });
}

/** Puts each item on its own line. */
function spreadList(
  text: string,
  { open, close, items }: BracketList,
  step: string,
  lastComma: string,
): TextEdit {
  const newLine = detectLineEnding(text) + getIndentAt(text, open);
  const lines = items.map(({ start, end }) => newLine + step + text.slice(start, end));
  return { start: open + 1, end: close, text: lines.join(",") + lastComma + newLine };
}

function addLastCommas(text: string, oldText: string): string {
  const edits = findJsonLists(text).flatMap(({ open, close, items }): TextEdit | [] => {
    const end = items.at(-1)?.end ?? open;
    const lacksComma = /^\r?\n\s*$/.test(text.slice(end, close));
    return lacksComma && !oldText.includes(text.slice(open, close + 1)) ? { start: end, text: "," } : [];
  });
  return applyEdits(text, edits);
}

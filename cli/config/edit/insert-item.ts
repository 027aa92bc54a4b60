/** Inserts an item into a bracketed array or object, in JSON or TOML. */
import { detectLineEnding, getIndentAt, isFirstOnLine, type TextEdit } from "./layout.ts";

export interface Brackets {
  /** The offset of the opening bracket. */
  readonly open: number;
  /** The offset of the closing bracket. */
  readonly close: number;
  /** The last item between the brackets, or `undefined` if they contain only whitespace and comments. */
  readonly last: { readonly start: number; readonly end: number } | undefined;
}

export interface ListSyntax {
  /** Matches a comment, or whitespace within a line. Must have the sticky flag. */
  readonly filler: RegExp;
  /** One level of indentation. */
  readonly step: string;
  /** Whether an item may be placed on its own line. */
  readonly mayBreak: boolean;
}

/** @param render formats the item for a line with the given indentation, or inline if that is `undefined` */
export function insertItem(
  text: string,
  brackets: Brackets,
  syntax: ListSyntax,
  render: (indent: string | undefined) => string,
): readonly TextEdit[] {
  const { open, close, last } = brackets;
  if (last === undefined) {
    return insertFirstItem(text, brackets, syntax, render);
  }
  const comma = findTrailingComma(text, last.end, close, syntax);
  const rest = text.slice(comma ?? last.end, close);
  const end = comma === undefined ? "" : ",";
  if (!syntax.mayBreak || !rest.includes("\n")) {
    const start = close - (/[ \t]*$/.exec(rest)?.[0].length ?? 0);
    return [{ start, text: `${comma === undefined ? ", " : " "}${render(undefined)}${end}` }];
  }
  const indent = isFirstOnLine(text, last.start)
    ? getIndentAt(text, last.start)
    : getIndentAt(text, open) + syntax.step;
  // A comment on the line of the last item stays with that item.
  const start = skipFiller(text, comma === undefined ? last.end : comma + 1, syntax.filler);
  const trailingSpaces = /[ \t]*$/.exec(text.slice(last.end, start))?.[0].length ?? 0;
  return [
    ...(comma === undefined ? [{ start: last.end, text: "," }] : []),
    { start: start - trailingSpaces, text: `${detectLineEnding(text)}${indent}${render(indent)}${end}` },
  ];
}

function insertFirstItem(
  text: string,
  { open, close }: Brackets,
  { step, mayBreak }: ListSyntax,
  render: (indent: string | undefined) => string,
): readonly TextEdit[] {
  const inside = text.slice(open + 1, close);
  const existing = inside.trimEnd();
  const isTable = text[open] === "{";
  // An object is expanded only if it starts its own line. One that shares a line with its parent stays
  // inline.
  const isOwnLine = /^[ \t]*(?:"[^"\n]*"[ \t]*:[ \t]*)?$/.test(
    text.slice(text.lastIndexOf("\n", open) + 1, open),
  );
  const isShort = !inside.includes("\n") && (!isTable || existing !== "" || !isOwnLine);
  if (!mayBreak || isShort) {
    const [before, after] = isTable || existing !== "" ? [" ", isTable ? " " : ""] : ["", ""];
    return [{ start: open + 1 + existing.length, end: close, text: `${before}${render(undefined)}${after}` }];
  }
  const outer = getIndentAt(text, open);
  const lineEnd = detectLineEnding(text);
  return [
    {
      start: open + 1 + existing.length,
      end: close,
      text: `${lineEnd}${outer}${step}${render(outer + step)}${lineEnd}${outer}`,
    },
  ];
}

/** The offset of the comma after the last item, if it has one. */
function findTrailingComma(
  text: string,
  from: number,
  close: number,
  { filler }: ListSyntax,
): number | undefined {
  let offset = from;
  while (offset < close) {
    if (text[offset] === ",") {
      return offset;
    }
    offset = Math.max(offset + 1, skipFiller(text, offset, filler));
  }
  return undefined;
}

/** Returns the offset after any comments and whitespace that follow on the same line. */
function skipFiller(text: string, from: number, filler: RegExp): number {
  let offset = from;
  for (;;) {
    filler.lastIndex = offset;
    const match = filler.exec(text);
    if (match === null || match[0] === "") {
      return offset;
    }
    offset += match[0].length;
  }
}

/** Edits a TOML configuration, and preserves its comments, blank lines and formatting. */
import { type AST, parseTOML } from "toml-eslint-parser";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import type { ConfigChange } from "./config-change.ts";
import { insertItem, type ListSyntax } from "./insert-item.ts";
import { applyEdits, detectLineEnding, getIndentAt, type TextEdit } from "./layout.ts";
import { formatTomlBlock, formatTomlKey, formatTomlValue } from "./toml-text.ts";

const FILLER = /[ \t]+|#[^\r\n]*/y;

/** A key-value pair. `place` is its full key path: the keys of its table, followed by its own. */
interface Entry {
  readonly place: readonly string[];
  readonly node: AST.TOMLKeyValue;
}

/** Returns the edited text, or `undefined` if the change does not fit the file's structure. */
export function editToml(text: string, change: ConfigChange): string | undefined {
  const [root] = parseTOML(text, { tomlVersion: "next" }).body;
  const { at, value, isItem } = change;
  const tables = root.body.filter((node) => node.type === "TOMLTable");
  const entries = [
    ...root.body.flatMap((node) => (node.type === "TOMLKeyValue" ? [toEntry([], node)] : [])),
    ...tables.flatMap((table) =>
      table.kind === "standard" ? table.body.map((node) => toEntry(getTableKeys(table), node)) : [],
    ),
  ];
  const existing = entries.find(({ place }) => startsWith(at, place));
  if (existing !== undefined) {
    const edits = editInlineValue(text, existing.node.value, at.slice(existing.place.length), change);
    return edits && applyEdits(text, edits);
  }
  const added = isItem ? [value] : value;
  const isNonEmptyTable = isTable(added) && Object.keys(added).length > 0;
  const isBlock = isNonEmptyTable || (Array.isArray(added) && added.length > 0 && added.every(isTable));
  const line = isBlock ? undefined : insertKeyValue(text, { root, tables, entries }, at, added);
  if (line !== undefined) {
    return applyEdits(text, [line]);
  }
  // If the field's table does not exist yet, create the table with that field.
  const block = isBlock
    ? formatTomlBlock(at, added)
    : formatTomlBlock(at.slice(0, -1), { [at.at(-1) ?? ""]: added });
  const start = findBlockOffset(text, at, tables);
  const lines = `${start === 0 ? "" : "\n\n"}${block}`.replaceAll("\n", detectLineEnding(text));
  return applyEdits(text, [{ start, text: lines }]);
}

interface ParsedToml {
  readonly root: AST.TOMLTopLevelTable;
  readonly tables: readonly AST.TOMLTable[];
  readonly entries: readonly Entry[];
}

/**
 * Inserts a field on a new line after the other fields of its table. Returns `undefined` if the table does
 * not exist yet.
 */
function insertKeyValue(
  text: string,
  { root, tables, entries }: ParsedToml,
  at: readonly string[],
  value: unknown,
): TextEdit | undefined {
  const lineEnd = detectLineEnding(text);
  const line = (keys: readonly string[]): string =>
    `${keys.map(formatTomlKey).join(".")} = ${formatTomlValue(value)}`;
  const parent = at.slice(0, -1);
  const table = tables.find(
    (candidate) => candidate.kind === "standard" && isSamePath(getTableKeys(candidate), parent),
  );
  const isSibling = ({ place, node }: Entry): boolean =>
    table !== undefined || parent.length === 0
      ? node.parent === (table ?? root)
      : // Dotted keys define a table without a header.
        startsWith(place, parent);
  const last = entries.filter(isSibling).at(-1);
  if (last !== undefined) {
    const [start, end] = last.node.range;
    const relativeKeys = at.slice(last.place.length - last.node.key.keys.length);
    return { start: findLineEnd(text, end), text: lineEnd + getIndentAt(text, start) + line(relativeKeys) };
  }
  if (table !== undefined) {
    return { start: findLineEnd(text, table.key.range[1]), text: lineEnd + line(at.slice(-1)) };
  }
  if (parent.length > 0) {
    return undefined;
  }
  // Top-level fields must precede all table headers.
  return { start: 0, text: line(at) + lineEnd + (text === "" ? "" : lineEnd) };
}

const getTableKeys = (table: AST.TOMLTable): readonly string[] =>
  table.resolvedKey.filter((key) => typeof key === "string");

const toEntry = (tablePath: readonly string[], node: AST.TOMLKeyValue): Entry => ({
  place: [...tablePath, ...getKeyNames(node.key)],
  node,
});

const getKeyNames = ({ keys }: AST.TOMLKey): readonly string[] =>
  keys.map((key) => (key.type === "TOMLBare" ? key.name : key.value));

const startsWith = (path: readonly string[], prefix: readonly string[]): boolean =>
  prefix.every((key, index) => path[index] === key);
const isSamePath = (a: readonly string[], b: readonly string[]): boolean =>
  a.length === b.length && startsWith(a, b);

/** Edits the value to the right of a key, which may be an array or an inline table. */
function editInlineValue(
  text: string,
  node: AST.TOMLContentNode,
  rest: readonly string[],
  { value, isItem }: ConfigChange,
): readonly TextEdit[] | undefined {
  const [open, end] = node.range;
  const createInserter = (items: readonly AST.TOMLNode[], mayBreak: boolean) => {
    const last = items.at(-1);
    const brackets = { open, close: end - 1, last: last && { start: last.range[0], end: last.range[1] } };
    const syntax: ListSyntax = { filler: FILLER, step: "  ", mayBreak };
    return (item: string) => insertItem(text, brackets, syntax, () => item);
  };
  if (rest.length === 0) {
    if (!isItem) {
      return [{ start: open, end, text: formatTomlValue(value) }];
    }
    return node.type === "TOMLArray"
      ? createInserter(node.elements, true)(formatTomlValue(value))
      : undefined;
  }
  if (node.type !== "TOMLInlineTable") {
    return undefined;
  }
  const inner = node.body.find(({ key }) => startsWith(rest, getKeyNames(key)));
  if (inner !== undefined) {
    return editInlineValue(text, inner.value, rest.slice(inner.key.keys.length), {
      at: [],
      value,
      ...(isItem && { isItem }),
    });
  }
  const item = `${rest.map(formatTomlKey).join(".")} = ${formatTomlValue(isItem ? [value] : value)}`;
  return createInserter(node.body, false)(item);
}

/**
 * Returns the offset for a new table: after the last table with the longest common key prefix, or else at the
 * end of the file.
 */
function findBlockOffset(text: string, at: readonly string[], tables: readonly AST.TOMLTable[]): number {
  const countSharedKeys = (table: AST.TOMLTable): number => {
    const keys = getTableKeys(table);
    const mismatch = at.findIndex((key, index) => keys[index] !== key);
    return mismatch === -1 ? at.length : mismatch;
  };
  const maxShared = Math.max(0, ...tables.map(countSharedKeys));
  const table =
    maxShared === 0
      ? undefined
      : tables.filter((candidate) => countSharedKeys(candidate) === maxShared).at(-1);
  if (table === undefined) {
    return text.trimEnd().length;
  }
  const end = findLineEnd(text, (table.body.at(-1) ?? table.key).range[1]);
  // Comments below a table belong to it, unless the next header follows them directly.
  const [comments = ""] = /^(?:\r?\n[ \t]*#[^\r\n]*)*/.exec(text.slice(end)) ?? [];
  return /^\r?\n[ \t]*\[/.test(text.slice(end + comments.length)) ? end : end + comments.length;
}

/** Returns the offset of the end of a line, before any trailing whitespace. */
function findLineEnd(text: string, offset: number): number {
  const [rest = ""] = /^[^\r\n]*/.exec(text.slice(offset)) ?? [];
  return offset + rest.trimEnd().length;
}

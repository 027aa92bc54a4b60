/** Changes a configuration in TOML, and leaves comments, blank lines and all else as they are. */
import { type AST, parseTOML } from "toml-eslint-parser";
import { isTable } from "../../shared/rules/rule-schema.ts";
import type { ConfigChange } from "./config-change.ts";
import { insertItem, type Notation } from "./insert-item.ts";
import { indentAt, lineEndOf, type Part, splice } from "./layout.ts";
import { tomlBlock, tomlKey, tomlText } from "./toml-text.ts";

const FILLER = /[ \t]+|#[^\r\n]*/y;

/** An entry and where it stands: the keys of its table and its own. */
interface Entry {
  readonly place: readonly string[];
  readonly node: AST.TOMLKeyValue;
}

/** `undefined` where the change has no place in the file. */
export function editToml(text: string, change: ConfigChange): string | undefined {
  const [root] = parseTOML(text, { tomlVersion: "next" }).body;
  const { at, value, isItem } = change;
  const tables = root.body.filter((part) => part.type === "TOMLTable");
  const entries = [
    ...root.body.flatMap((part) => (part.type === "TOMLKeyValue" ? [entryIn([], part)] : [])),
    ...tables.flatMap((table) =>
      table.kind === "standard" ? table.body.map((part) => entryIn(keysOf(table), part)) : [],
    ),
  ];
  const written = entries.find(({ place }) => startsWith(at, place));
  if (written !== undefined) {
    const parts = editWritten(text, written.node.value, at.slice(written.place.length), change);
    return parts && splice(text, parts);
  }
  const added = isItem ? [value] : value;
  const isFilled = isTable(added) && Object.keys(added).length > 0;
  const isBlock = isFilled || (Array.isArray(added) && added.length > 0 && added.every(isTable));
  const line = isBlock ? undefined : lineBeside(text, { root, tables, entries }, at, added);
  if (line !== undefined) return splice(text, [line]);
  // A field whose table is nowhere yet begins that table.
  const block = isBlock ? tomlBlock(at, added) : tomlBlock(at.slice(0, -1), { [at.at(-1) ?? ""]: added });
  const start = blockEnd(text, at, tables);
  const lines = `${start === 0 ? "" : "\n\n"}${block}`.replaceAll("\n", lineEndOf(text));
  return splice(text, [{ start, text: lines }]);
}

interface Parsed {
  readonly root: AST.TOMLTopLevelTable;
  readonly tables: readonly AST.TOMLTable[];
  readonly entries: readonly Entry[];
}

/** A new field on a line below the others of its table; `undefined` where that table has no place yet. */
function lineBeside(
  text: string,
  { root, tables, entries }: Parsed,
  at: readonly string[],
  value: unknown,
): Part | undefined {
  const lineEnd = lineEndOf(text);
  const line = (keys: readonly string[]): string => `${keys.map(tomlKey).join(".")} = ${tomlText(value)}`;
  const parent = at.slice(0, -1);
  const table = tables.find((one) => one.kind === "standard" && isSame(keysOf(one), parent));
  const isBeside = ({ place, node }: Entry): boolean =>
    table !== undefined || parent.length === 0
      ? node.parent === (table ?? root)
      : // Dotted keys make a table without a header.
        startsWith(place, parent);
  const last = entries.filter(isBeside).at(-1);
  if (last !== undefined) {
    const [start, end] = last.node.range;
    const own = at.slice(last.place.length - last.node.key.keys.length);
    return { start: lineEndAfter(text, end), text: lineEnd + indentAt(text, start) + line(own) };
  }
  if (table !== undefined)
    return { start: lineEndAfter(text, table.key.range[1]), text: lineEnd + line(at.slice(-1)) };
  if (parent.length > 0) return undefined;
  // The file's own fields stand before all headers.
  return { start: 0, text: line(at) + lineEnd + (text === "" ? "" : lineEnd) };
}

const keysOf = (table: AST.TOMLTable): readonly string[] =>
  table.resolvedKey.filter((key) => typeof key === "string");

const entryIn = (place: readonly string[], node: AST.TOMLKeyValue): Entry => ({
  place: [...place, ...namesOf(node.key)],
  node,
});

const namesOf = ({ keys }: AST.TOMLKey): readonly string[] =>
  keys.map((key) => (key.type === "TOMLBare" ? key.name : key.value));

const startsWith = (place: readonly string[], start: readonly string[]): boolean =>
  start.every((key, index) => place[index] === key);
const isSame = (one: readonly string[], other: readonly string[]): boolean =>
  one.length === other.length && startsWith(one, other);

/** Changes a value that is written out behind a key: a list, or a table between braces. */
function editWritten(
  text: string,
  node: AST.TOMLContentNode,
  rest: readonly string[],
  { value, isItem }: ConfigChange,
): readonly Part[] | undefined {
  const [open, end] = node.range;
  const holder = (items: readonly AST.TOMLNode[], mayBreak: boolean) => {
    const last = items.at(-1);
    const brackets = { open, close: end - 1, last: last && { start: last.range[0], end: last.range[1] } };
    const notation: Notation = { filler: FILLER, step: "  ", mayBreak };
    return (item: string) => insertItem(text, brackets, notation, () => item);
  };
  if (rest.length === 0) {
    if (!isItem) return [{ start: open, end, text: tomlText(value) }];
    return node.type === "TOMLArray" ? holder(node.elements, true)(tomlText(value)) : undefined;
  }
  if (node.type !== "TOMLInlineTable") return undefined;
  const inner = node.body.find(({ key }) => startsWith(rest, namesOf(key)));
  if (inner !== undefined)
    return editWritten(text, inner.value, rest.slice(inner.key.keys.length), {
      at: [],
      value,
      ...(isItem && { isItem }),
    });
  const item = `${rest.map(tomlKey).join(".")} = ${tomlText(isItem ? [value] : value)}`;
  return holder(node.body, false)(item);
}

/** Where a new block stands best: after what belongs together with it, or else at the end. */
function blockEnd(text: string, at: readonly string[], tables: readonly AST.TOMLTable[]): number {
  const shared = (table: AST.TOMLTable): number => {
    const keys = keysOf(table);
    const other = at.findIndex((key, index) => keys[index] !== key);
    return other === -1 ? at.length : other;
  };
  const most = Math.max(0, ...tables.map(shared));
  const table = most === 0 ? undefined : tables.filter((one) => shared(one) === most).at(-1);
  if (table === undefined) return text.trimEnd().length;
  const end = lineEndAfter(text, (table.body.at(-1) ?? table.key).range[1]);
  // Comments below belong to the table, unless the next header follows them at once.
  const [comments = ""] = /^(?:\r?\n[ \t]*#[^\r\n]*)*/.exec(text.slice(end)) ?? [];
  return /^\r?\n[ \t]*\[/.test(text.slice(end + comments.length)) ? end : end + comments.length;
}

/** The end of a line, without blanks there. */
function lineEndAfter(text: string, offset: number): number {
  const [rest = ""] = /^[^\r\n]*/.exec(text.slice(offset)) ?? [];
  return offset + rest.trimEnd().length;
}

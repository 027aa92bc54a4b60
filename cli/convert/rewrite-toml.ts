/** Rewrites a list of rules in TOML as a table, and preserves comments and formatting. */
import { type AST, getStaticTOMLValue, parseTOML } from "toml-eslint-parser";
import { applyEdits, detectLineEnding, getIndentAt, type TextEdit } from "../config/edit/layout.ts";
import { formatTomlKey, formatTomlValue } from "../config/edit/toml-text.ts";
import { removeRange } from "./remove-range.ts";
import type { RuleEdit } from "./to-table.ts";

type Path = readonly (string | number)[];

const parse = (text: string): AST.TOMLProgram => parseTOML(text, { tomlVersion: "next" });

const listTables = ({ body: [root] }: AST.TOMLProgram): readonly AST.TOMLTable[] =>
  root.body.filter((node) => node.type === "TOMLTable");

const startsWith = (path: Path, prefix: Path): boolean => prefix.every((key, index) => path[index] === key);

/** Finds the key-value pair at a path, also inside an inline table. */
function findEntry(program: AST.TOMLProgram, path: Path): AST.TOMLKeyValue | undefined {
  const search = (parent: Path, entries: readonly AST.TOMLKeyValue[]): readonly AST.TOMLKeyValue[] =>
    entries.flatMap((entry) => {
      const own = [...parent, ...getStaticTOMLValue(entry.key)];
      if (!startsWith(path, own)) {
        return [];
      }
      if (own.length === path.length) {
        return [entry];
      }
      return entry.value.type === "TOMLInlineTable" ? search(own, entry.value.body) : [];
    });
  const topLevel = program.body[0].body.filter((node) => node.type === "TOMLKeyValue");
  return [
    ...search([], topLevel),
    ...listTables(program).flatMap((table) => search(table.resolvedKey, table.body)),
  ][0];
}

const formatMatch = (match: unknown): string => `match = ${formatTomlValue(match)}`;

/** Returns `undefined` if that is not possible without losing a comment. */
export function rewriteTomlList(
  text: string,
  path: readonly string[],
  rules: readonly RuleEdit[],
): string | undefined {
  const program = parse(text);
  const entry = findEntry(program, path);
  if (entry !== undefined) {
    const edit = rewriteArray(text, program, entry, rules);
    return edit && applyEdits(text, [edit]);
  }
  const edits = listTables(program)
    .filter(({ resolvedKey }) => startsWith(resolvedKey, path))
    .flatMap((table): readonly TextEdit[] => {
      const [index, ...rest] = table.resolvedKey.slice(path.length);
      const { name, match } = rules[Number(index)] as RuleEdit;
      const key = { start: table.key.keys[path.length - 1]?.range[1] ?? 0, text: `.${formatTomlKey(name)}` };
      if (rest.length > 0) {
        return [key];
      }
      const [start, end] = (findEntry(program, [...table.resolvedKey, "name"]) as AST.TOMLKeyValue).range;
      const bracket = text.indexOf("]", table.key.range[1]);
      return [
        { start: table.range[0], end: table.range[0] + 1, text: "" },
        key,
        { start: bracket, end: bracket + 1, text: "" },
        match === undefined ? removeRange(text, start, end) : { start, end, text: formatMatch(match) },
      ];
    });
  return applyEdits(text, edits);
}

/** An inline table cannot have line breaks or comments, so `RULES = […]` becomes one line `RULES.name = {…}` for each rule. */
function rewriteArray(
  text: string,
  { comments }: AST.TOMLProgram,
  { key, value, parent, range: [start, end] }: AST.TOMLKeyValue,
  rules: readonly RuleEdit[],
): TextEdit | undefined {
  if (value.type !== "TOMLArray") {
    return undefined;
  }
  const getText = ({ range }: { readonly range: readonly [number, number] }): string => text.slice(...range);
  const items = (value.elements as AST.TOMLInlineTable[]).map((item, index) => {
    const { name, match } = rules[index] as RuleEdit;
    const fields = item.body.flatMap((field) => {
      if (getStaticTOMLValue(field.key).join() === "name") {
        return match === undefined ? [] : [formatMatch(match)];
      }
      const isOneLine = field.loc.start.line === field.loc.end.line;
      return [
        isOneLine
          ? getText(field)
          : `${getText(field.key)} = ${formatTomlValue(getStaticTOMLValue(field.value))}`,
      ];
    });
    return { node: item, line: `${getText(key)}.${formatTomlKey(name)} = { ${fields.join(", ")} }` };
  });
  const inner = comments.filter(({ range }) => range[0] > start && range[1] < end);
  if (parent.type === "TOMLInlineTable") {
    return inner.length > 0 ? undefined : { start, end, text: items.map(({ line }) => line).join(", ") };
  }
  const lineStart = detectLineEnding(text) + getIndentAt(text, start);
  const parts = [...items, ...inner.map((node) => ({ node, line: getText(node).trimEnd() }))].sort(
    (a, b) => a.node.range[1] - b.node.range[1],
  );
  const lines = parts.map(({ node, line }, index) => {
    const previous = parts[index - 1]?.node;
    if (previous === undefined) {
      return line;
    }
    const isTrailingComment = line.startsWith("#") && previous.loc.end.line === node.loc.start.line;
    return (isTrailingComment ? " " : lineStart) + line;
  });
  return { start, end, text: lines.join("") };
}

/** Replaces a literal string, in which JSON needs no escapes. Returns `undefined` for any other value. */
export function editTomlLiteral(
  text: string,
  path: readonly string[],
  edit: (contents: string) => string | undefined,
): string | undefined {
  const value = findEntry(parse(text), path)?.value;
  if (value?.type !== "TOMLValue" || value.kind !== "string" || value.style !== "literal") {
    return undefined;
  }
  const quoteLength = value.multiline ? 3 : 1;
  const [start, end] = [value.range[0] + quoteLength, value.range[1] - quoteLength];
  const contents = edit(text.slice(start, end));
  if (contents === undefined || (!value.multiline && contents.includes("\n"))) {
    return undefined;
  }
  return applyEdits(text, [{ start, end, text: contents }]);
}

/** Removes a field that is on a line of its own, or an empty table. */
export function removeTomlField(text: string, path: readonly string[]): string {
  const program = parse(text);
  const node =
    findEntry(program, path) ??
    listTables(program).find(
      ({ resolvedKey }) => resolvedKey.length === path.length && startsWith(resolvedKey, path),
    );
  return node === undefined || node.parent.type === "TOMLInlineTable"
    ? text
    : applyEdits(text, [removeRange(text, ...node.range)]);
}

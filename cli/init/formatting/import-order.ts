/** Places imports and re-exports in the order that Biome's `organizeImports` expects by default. */
import { applyEdits, detectLineEnding, type TextEdit } from "../../config/edit/layout.ts";
import { parseModule, type Statement } from "../../syntax/parse.ts";

/** URLs and protocols such as `node:`, scoped packages, other packages, aliases and absolute paths, and relative paths. */
const GROUPS: readonly RegExp[] = [/^\w+:/, /^@\w/, /^\w/, /^[^.]/, /^\.\./, /^\./];

export function compareSources(a: string, b: string): number {
  const getGroup = (source: string): number => GROUPS.findIndex((group) => group.test(source));
  return getGroup(a) - getGroup(b) || a.localeCompare(b, "en", { numeric: true });
}

const getSource = (statement: Statement): string | undefined =>
  "source" in statement ? statement.source?.value : undefined;

/** Returns the statement that a new one for this module should follow, or `undefined` if the new one comes first. */
export function findPredecessor(statements: readonly Statement[], source: string): Statement | undefined {
  const precedes = (statement: Statement): boolean => {
    // An import without names runs for its side effects, so nothing may move before it.
    if (statement.type === "ImportDeclaration" && statement.specifiers.length === 0) {
      return true;
    }
    const other = getSource(statement);
    return other !== undefined && compareSources(other, source) <= 0;
  };
  return statements.filter(precedes).at(-1);
}

/** Sorts the first run of this package's imports that are on consecutive lines. */
export function sortOwnImports(file: string, text: string): string {
  const own = parseModule(file, text).program.body.filter(
    (statement) => statement.type === "ImportDeclaration" && /^onecount(?:$|\/)/.test(statement.source.value),
  );
  const lineEnd = detectLineEnding(text);
  const isSeparate = (statement: Statement, index: number): boolean =>
    index > 0 && text.slice(own[index - 1]?.end ?? 0, statement.start ?? 0) !== lineEnd;
  const run = own.some(isSeparate) ? own.slice(0, own.findIndex(isSeparate)) : own;

  const sorted = [...run].sort((a, b) => compareSources(getSource(a) ?? "", getSource(b) ?? ""));
  const edits = run.map(
    ({ start, end }, index): TextEdit => ({
      start: start ?? 0,
      end: end ?? 0,
      text: text.slice(sorted[index]?.start ?? 0, sorted[index]?.end ?? 0),
    }),
  );
  return applyEdits(text, edits);
}

/**
 * Parses TOML twice. smol-toml gives the values as `wrangler deploy` reads them, and toml-eslint-parser gives
 * their source positions.
 */
import { parse, TomlError } from "smol-toml";
import { type AST, parseTOML } from "toml-eslint-parser";
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";
import { fail } from "../terminal/run.ts";
import { type Position, PositionMap } from "./positions.ts";
import { formatLookalikeHint } from "./text.ts";

/** Exits with a one-line error if the text is not valid TOML. */
export function readToml(
  file: string,
  text: string,
): { config: Record<string, unknown>; places: PositionMap } {
  const cr = /\r(?!\n)/.exec(text);
  if (cr !== null) {
    const line = text.slice(0, cr.index).split("\n").length;
    return fail(
      `${file}, line ${line}: TOML does not allow a bare CR as a line ending. Save the file with LF line endings`,
    );
  }
  try {
    return { config: parse(text), places: readPositions(text) };
  } catch (error) {
    if (!(error instanceof TomlError)) {
      throw error;
    }
    // The rest of the library's message is a multi-line code excerpt.
    const [reason = ""] = error.message.split("\n");
    return fail(
      `${file}, line ${error.line}, column ${error.column}: ${reason}${formatLookalikeHint(text, error.line)}`,
    );
  }
}

/** Returns an empty map if only smol-toml accepts the text. Problems are then reported without positions. */
function readPositions(text: string): PositionMap {
  const positions = new PositionMap();
  try {
    const [program] = parseTOML(text).body;
    for (const part of program.body) {
      if (part.type === "TOMLKeyValue") {
        recordEntry(positions, [], part);
      } else {
        recordTable(positions, part);
      }
    }
  } catch {
    return new PositionMap();
  }
  return positions;
}

const getStartPosition = ({ loc }: AST.TOMLNode): Position => ({
  line: loc.start.line,
  column: loc.start.column + 1,
});

/** Handles `[vars]` or `[[migrations]]`. For an array of tables, `resolvedKey` includes the index. */
function recordTable(positions: PositionMap, table: AST.TOMLTable): void {
  positions.add(table.resolvedKey, getStartPosition(table));
  recordKey(positions, table.resolvedKey, table.key);
  for (const entry of table.body) {
    recordEntry(positions, table.resolvedKey, entry);
  }
}

function recordEntry(positions: PositionMap, parent: ProblemPath, { key, value }: AST.TOMLKeyValue): void {
  const path = [...parent, ...key.keys.map(getKeyName)];
  recordKey(positions, path, key);
  recordValue(positions, path, value);
}

/** Each segment of a dotted key is a table of its own. Array indexes in the path have no segment. */
function recordKey(positions: PositionMap, path: ProblemPath, { keys }: AST.TOMLKey): void {
  let last = path.length;
  for (const segment of [...keys].reverse()) {
    while (last > 0 && typeof path[last - 1] === "number") {
      last -= 1;
    }
    positions.add(path.slice(0, last), getStartPosition(segment));
    last -= 1;
  }
}

const getKeyName = (key: AST.TOMLBare | AST.TOMLQuoted): string =>
  key.type === "TOMLBare" ? key.name : key.value;

function recordValue(positions: PositionMap, path: ProblemPath, value: AST.TOMLContentNode): void {
  if (value.type === "TOMLInlineTable") {
    for (const entry of value.body) {
      recordEntry(positions, path, entry);
    }
  }
  if (value.type !== "TOMLArray") {
    return;
  }
  for (const [index, item] of value.elements.entries()) {
    positions.add([...path, index], getStartPosition(item));
    recordValue(positions, [...path, index], item);
  }
}

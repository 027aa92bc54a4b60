/** Edits the text of a configuration or a rules file. Each edit is read back, and must have changed nothing else. */
import { isDeepStrictEqual } from "node:util";
import { type ParseError as JsonError, parse as parseJson } from "jsonc-parser";
import { parse as parseToml, TomlError } from "smol-toml";
import { ParseError } from "toml-eslint-parser";
import { getWrapperPath } from "../check/rule-sets.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { applyConfigChange } from "../config/edit/config-change.ts";
import { editConfig } from "../config/edit/edit-config.ts";
import type { Config } from "../config/worker-config.ts";
import { removeJsonField, rewriteJsonList } from "./rewrite-json.ts";
import { editTomlLiteral, removeTomlField, rewriteTomlList } from "./rewrite-toml.ts";
import type { Conversion } from "./to-table.ts";

export type Format = Exclude<ConfigFile["format"], "cf">;

/** Returns `undefined` for invalid text. */
function readValue(text: string, format: Format): unknown {
  const errors: JsonError[] = [];
  const value: unknown =
    format === "json"
      ? parseJson(text, errors, { allowTrailingComma: true })
      : tryToml(() => parseToml(text));
  return errors.length > 0 ? undefined : value;
}

function tryToml<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof ParseError || error instanceof TomlError) {
      return undefined;
    }
    throw error;
  }
}

/** The round trip removes the differences between the parsers' objects, such as prototypes. */
const isSameValue = (a: unknown, b: unknown): boolean =>
  isDeepStrictEqual(JSON.parse(JSON.stringify([a])), JSON.parse(JSON.stringify([b])));

const getValueAt = (root: unknown, path: readonly string[]): unknown =>
  path.reduce((value, key) => Object(value)[key], root);

const withValueAt = (root: unknown, at: readonly string[], value: unknown): unknown =>
  at.length === 0 ? value : applyConfigChange(root as Config, { at, value });

/**
 * Replaces a list with its table. Returns `undefined` if that would change anything else.
 * @param path where the list is. The value there may also be JSON text, or have the list in a field `rules`.
 */
export function replaceList(
  text: string,
  format: Format,
  path: readonly string[],
  conversion: Conversion,
): string | undefined {
  const root = readValue(text, format);
  const value = getValueAt(root, path);
  if (typeof value === "string") {
    return replaceInString(text, format, path, value, conversion);
  }
  const at = [...path, ...getWrapperPath(value)];
  const rewrite = format === "json" ? rewriteJsonList : rewriteTomlList;
  const rewritten = tryToml(() => rewrite(text, at, conversion.edits));
  if (rewritten === undefined || readValue(rewritten, format) === undefined) {
    return undefined;
  }
  const changes = conversion.changes.map((change) => ({ ...change, at: [...at, ...change.at] }));
  const edited = editConfig(rewritten, format, changes);
  const isCorrect =
    edited !== undefined && isSameValue(readValue(edited, format), withValueAt(root, at, conversion.table));
  return isCorrect ? edited : undefined;
}

/** The variable stays a string, because the Worker's own code may read it as one. */
function replaceInString(
  text: string,
  format: Format,
  path: readonly string[],
  json: string,
  conversion: Conversion,
): string | undefined {
  const convert = (contents: string): string | undefined => replaceList(contents, "json", [], conversion);
  const inPlace = format === "toml" ? tryToml(() => editTomlLiteral(text, path, convert)) : undefined;
  if (inPlace !== undefined) {
    return inPlace;
  }
  const value = convert(json);
  const isOneLine = !json.trim().includes("\n");
  return (
    value &&
    editConfig(text, format, [{ at: path, value: isOneLine ? JSON.stringify(JSON.parse(value)) : value }])
  );
}

/** Returns the text unchanged if the field cannot be removed alone, or if a comment seems to describe it. */
export function removeField(text: string, format: Format, path: readonly string[]): string {
  const edited =
    format === "json" ? removeJsonField(text, path) : (tryToml(() => removeTomlField(text, path)) ?? text);
  const [lines, remaining] = [text.split("\n"), edited.split("\n")];
  const changedAt = lines.findIndex(
    (line, index) => line.replace(/,/g, "") !== remaining[index]?.replace(/,/g, ""),
  );
  if (/^\s*(?:#|\/[/*])/.test(lines[changedAt - 1] ?? "") || /#|\/[/*]/.test(lines[changedAt] ?? "")) {
    return text;
  }
  return isSameValue(readValue(edited, format), withValueAt(readValue(text, format), path, undefined))
    ? edited
    : text;
}

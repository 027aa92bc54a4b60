/**
 * Builds the snippets that a user must add to a Wrangler configuration. They are in the file's own format,
 * ready to paste.
 */

import { parse, stringify } from "smol-toml";
import type { ProblemPath } from "../../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import { formatWorkerFields } from "../../config/cf/format.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { getValueAt } from "../../config/edit/config-change.ts";
import { type Config, readScopes } from "../../config/worker-config.ts";

export interface Addition {
  /** The path of the table to add to: the top level of the file, or an environment. */
  readonly into: ProblemPath;
  /** The key path of the value, relative to `into`. */
  readonly at: readonly string[];
  /** `undefined` means that the field must be removed. */
  readonly value: unknown;
  /** Whether to append the value to the list at that path. The list may not exist yet. */
  readonly isItem?: boolean;
}

export interface Snippet {
  /**
   * In JSON, the table at whose start the snippet is pasted. In TOML, a snippet always goes at the end of the
   * file.
   */
  readonly into: ProblemPath;
  readonly text: string;
  /** Existing fields that must be removed. The snippet repeats those that are still needed. */
  readonly replaces: readonly string[];
}

/**
 * Returns one snippet per target table. If a JSON file already has `vars`, new variables get a separate
 * snippet. Existing variables may be secrets, so a snippet never repeats them.
 */
export function buildSnippets(source: ConfigFile, additions: readonly Addition[]): readonly Snippet[] {
  const distinct = [...new Map(additions.map((addition) => [JSON.stringify(addition), addition])).values()];
  if (distinct.length === 0) {
    return [];
  }
  if (source.format === "cf") {
    return buildCfSnippets(source.config, distinct);
  }
  if (source.format === "toml") {
    return buildTomlSnippets(source, distinct);
  }
  const groups = new Map<string, Addition[]>();
  for (const addition of distinct.map((addition) => nestInExistingVars(source.config, addition))) {
    const key = JSON.stringify(addition.into);
    groups.getOrInsert(key, []).push(addition);
  }
  return [...groups.values()].flatMap((group) => buildJsonSnippet(source.config, group));
}

function buildCfSnippets(config: Config, additions: readonly Addition[]): readonly Snippet[] {
  const changes = additions.map(({ into, at, ...rest }) => ({ ...rest, at: [...into.map(String), ...at] }));
  return readScopes(config).flatMap((scope) => toSnippets(scope.at, formatWorkerFields(scope, changes), []));
}

function nestInExistingVars(config: Config, { into, at, ...rest }: Addition): Addition {
  const [first = "", ...inner] = at;
  const hasVars = first === "vars" && isTable(getValueAt(config, [...into, first]));
  return hasVars ? { into: [...into, first], at: inner, ...rest } : { into, at, ...rest };
}

function buildJsonSnippet(config: Config, group: readonly Addition[]): readonly Snippet[] {
  const into = group[0]?.into ?? [];
  const existing = getValueAt(config, into);
  const { fields, replaces } = applyAdditions(isTable(existing) ? existing : {}, group);
  const lines = Object.entries(fields).map(
    ([key, value]) => `${JSON.stringify(key)}: ${JSON.stringify(value, undefined, 2)},`,
  );
  return toSnippets(into, lines.join("\n"), replaces);
}

/**
 * TOML tables and arrays of tables can be extended at the end of the file, unless they are written inline.
 */
function buildTomlSnippets(
  { config, text = "" }: ConfigFile,
  additions: readonly Addition[],
): readonly Snippet[] {
  const inFile = additions.map(({ into, at, ...rest }) => ({
    ...rest,
    into: [],
    at: [...into.map(String), ...at],
  }));
  const added = applyAdditions({}, inFile).fields;
  const merged = applyAdditions(config, inFile);
  const isAppendable = (name: string): boolean => isToml(`${text}\n${stringify({ [name]: added[name] })}`);
  // Rewriting `vars` or `env` in full would print the existing variables.
  const names = Object.keys(added).filter((name) => isAppendable(name) || !hasVariables(name));
  const fields = names.map((name) => [name, (isAppendable(name) ? added : merged.fields)[name]]);
  const replaces = merged.replaces.filter(
    (name) => !(name in added) || (names.includes(name) && !isAppendable(name)),
  );
  return toSnippets([], stringify(Object.fromEntries(fields)).trim(), replaces);
}

const hasVariables = (name: string): boolean => name === "vars" || name === "env";

/** Returns no snippet if fields only have to be removed. The problem's message already says so. */
const toSnippets = (into: ProblemPath, text: string, replaces: readonly string[]): readonly Snippet[] =>
  text === "" ? [] : [{ into, text, replaces }];

function isToml(text: string): boolean {
  try {
    return isTable(parse(text));
  } catch {
    return false;
  }
}

/** Returns the fields of `table` that the additions change, each with its complete new value. */
function applyAdditions(
  table: Config,
  additions: readonly Addition[],
): { readonly fields: Config; readonly replaces: readonly string[] } {
  const names = [...new Set(additions.map(({ at: [name = ""] }) => name))];
  const changed = additions.reduce(
    (before, { at, value, isItem }) => withValue(before, at, value, isItem),
    table,
  );
  return {
    fields: Object.fromEntries(
      names.flatMap((name) => (changed[name] === undefined ? [] : [[name, changed[name]]])),
    ),
    replaces: names.filter((name) => table[name] !== undefined),
  };
}

function withValue(
  table: Config,
  [key = "", ...rest]: readonly string[],
  value: unknown,
  isItem = false,
): Config {
  const old = table[key];
  if (rest.length > 0) {
    return { ...table, [key]: withValue(isTable(old) ? old : {}, rest, value, isItem) };
  }
  return { ...table, [key]: isItem ? [...(Array.isArray(old) ? old : []), value] : value };
}

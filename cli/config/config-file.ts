/** Reads a file that has rules: the configuration of Wrangler or of `cf`, or a standalone rules file. */

import { existsSync } from "node:fs";
import { basename, dirname, extname, join } from "node:path";
import type { ProblemPath } from "../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import { isRuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { extractRules } from "../../shared/rules/parsing/rules-text.ts";
import { fail } from "../terminal/run.ts";
import { readCfConfig } from "./cf/read.ts";
import { readJson } from "./json.ts";
import type { Position } from "./positions.ts";
import { readUtf8 } from "./text.ts";
import { readToml } from "./toml.ts";
import { isCfConfig } from "./wrangler-files.ts";

export interface ConfigFile {
  readonly file: string;
  readonly format: "toml" | "json" | "cf";
  /** The file's contents. Absent if the source was not read from a file. */
  readonly text?: string;
  readonly config: Readonly<Record<string, unknown>>;
  /** The field that holds the rules in a standalone rules file. `undefined` for a Wrangler configuration. */
  readonly rulesIn: "RULES" | "rules" | undefined;
  findPosition(path: ProblemPath): Position | undefined;
}

/**
 * Exits with a one-line error if the file cannot be read.
 * @param env the environment that the user asks for. A configuration of `cf` may have modes that its text does not name.
 */
export const readConfigFile = (file: string, env?: string): ConfigFile =>
  parseConfigFile(file, readUtf8(file), env);

export function parseConfigFile(file: string, text: string, env?: string): ConfigFile {
  if (isCfConfig(file)) {
    return { file, format: "cf", text, rulesIn: undefined, ...readCfConfig(file, text, env) };
  }
  const extension = extname(file).toLowerCase();
  const isJson = extension === ".json" || extension === ".jsonc";
  if (!isJson && extension !== ".toml") {
    fail(`${file}: expected a .toml, .json or .jsonc file, or cloudflare.config.ts`);
  }
  const { config: contents, places } = isJson ? readJson(file, text) : readToml(file, text);
  const isBare = isBareTable(file, contents);
  const config = isBare ? { rules: contents } : contents;
  return {
    file,
    format: isJson ? "json" : "toml",
    text,
    config,
    rulesIn: findRulesField(file, config),
    findPosition: (path) => places.find(isBare ? path.slice(1) : path),
  };
}

/** In a table of rules, a rule may be named `main`. It then has a limit. */
const isWranglerConfig = (name: string, config: Readonly<Record<string, unknown>>): boolean =>
  name.startsWith("wrangler.") ||
  ["main", "vars", "durable_objects"].some(
    (key) => key in config && !Object.hasOwn(Object(config[key]), "limit"),
  );

/** True if the file's top level is a table of rules by name, without a field `rules` around it. */
function isBareTable(file: string, contents: Readonly<Record<string, unknown>>): boolean {
  const name = basename(file).toLowerCase();
  if (isWranglerConfig(name, contents) || extractRules(contents) !== contents || !isRuleTable(contents)) {
    return false;
  }
  return (
    name.startsWith("rules.") ||
    Object.values(contents).some((rule) => isTable(rule) && "limit" in rule && "window" in rule)
  );
}

/**
 * Returns the field that holds the rules if this is a standalone rules file. A Wrangler configuration may
 * also have a `rules` field, but that one controls how modules are bundled.
 */
export function findRulesField(
  file: string,
  config: Readonly<Record<string, unknown>>,
): ConfigFile["rulesIn"] {
  const name = basename(file).toLowerCase();
  if (isWranglerConfig(name, config)) {
    return undefined;
  }
  if ("rules" in config && "RULES" in config) {
    fail(`${file}: it has both rules and RULES, and only one of them would apply`);
  }
  if ("rules" in config) {
    return "rules";
  }
  if ("RULES" in config) {
    return "RULES";
  }
  return name.startsWith("rules.") ? "rules" : undefined;
}

/**
 * Finds a rules.json next to a Wrangler configuration. The file has an effect only if the Worker's code
 * imports it.
 */
export function findAdjacentRulesFile(file: string): string | undefined {
  const path = join(dirname(file), "rules.json");
  return existsSync(path) ? path : undefined;
}

export const getFileRules = ({ config, rulesIn = "rules" }: ConfigFile): unknown => config[rulesIn];

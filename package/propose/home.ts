/** Where proposed rules are to be written, and in what language. */
import type { RuleList } from "../check/check.ts";
import type { Source } from "../check/source.ts";
import { tomlBlock } from "../init/toml-text.ts";
import type { Table } from "../replay/rules.ts";

export interface Home {
  readonly file: string;
  readonly format: Source["format"];
  /** The keys that lead to the list of rules. */
  readonly at: readonly string[];
  /** Whether static files answer before the Worker, so that no rule would see them. */
  readonly servesFiles: boolean;
}

/** What `init` makes in a folder without a configuration. */
export const NEW_HOME: Home = {
  file: "wrangler.jsonc",
  format: "json",
  at: ["vars", "RULES"],
  servesFiles: false,
};

export function homeOf(source: Source, list: RuleList | undefined): Home {
  const { file, format, rulesIn } = list?.source ?? source;
  const env = list?.env === undefined ? [] : ["env", list.env];
  const at = rulesIn === undefined ? [...env, "vars", "RULES"] : [rulesIn];
  return { file, format, at, servesFiles: list?.served !== undefined };
}

/** Text to paste: tables for the end of a TOML file, or the list of a JSON file. */
export function textFor({ format, at }: Home, rules: readonly Table[]): string {
  if (rules.length === 0) return "";
  if (format === "toml") return tomlBlock(at, rules);
  const lines = rules.map((rule) => `  ${JSON.stringify(rule, undefined, 1).replace(/\n */g, " ")}`);
  return `${JSON.stringify(at.at(-1))}: [\n${lines.join(",\n").replace(/\[ /g, "[").replace(/ \]/g, "]")}\n]`;
}

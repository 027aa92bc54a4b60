/** The file, format and key path that proposed rules are written to. */
import type { RuleList } from "../check/check.ts";
import type { Source } from "../check/source.ts";
import { formatTomlBlock } from "../init/toml-text.ts";
import type { RuleTable } from "../replay/rule-table.ts";

export interface RulesDestination {
  readonly file: string;
  readonly format: Source["format"];
  /** The key path of the list of rules. */
  readonly at: readonly string[];
  /** Whether static assets are served before the Worker runs, so that no rule would see their requests. */
  readonly servesFiles: boolean;
}

/** The configuration that `init` creates in a directory that has none. */
export const DEFAULT_DESTINATION: RulesDestination = {
  file: "wrangler.jsonc",
  format: "json",
  at: ["vars", "RULES"],
  servesFiles: false,
};

export function findRulesDestination(source: Source, list: RuleList | undefined): RulesDestination {
  const { file, format, rulesIn } = list?.source ?? source;
  const env = list?.env === undefined ? [] : ["env", list.env];
  const at = rulesIn === undefined ? [...env, "vars", "RULES"] : [rulesIn];
  return { file, format, at, servesFiles: list?.served !== undefined };
}

/** Formats the rules for pasting: as tables to append to a TOML file, or as an array for a JSON file. */
export function formatRulesSnippet({ format, at }: RulesDestination, rules: readonly RuleTable[]): string {
  if (rules.length === 0) return "";
  if (format === "toml") return formatTomlBlock(at, rules);
  const lines = rules.map((rule) => `  ${JSON.stringify(rule, undefined, 1).replace(/\n */g, " ")}`);
  return `${JSON.stringify(at.at(-1))}: [\n${lines.join(",\n").replace(/\[ /g, "[").replace(/ \]/g, "]")}\n]`;
}

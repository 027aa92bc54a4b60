/** The file, format and key path that proposed rules are written to. */

import type { RawRule } from "../../../shared/rules/parsing/rule-table.ts";
import type { RuleList } from "../../check/check.ts";
import type { ConfigFile } from "../../config/config-file.ts";
import { formatInlineJson } from "../../config/edit/json-edit.ts";
import { formatTomlBlock } from "../../config/edit/toml-text.ts";
import { isListForm, toRulesByName } from "../../config/rule-forms.ts";

export interface RulesDestination {
  readonly file: string;
  readonly format: ConfigFile["format"];
  /** The key path of the rules. */
  readonly at: readonly string[];
  /** Whether the rules there are in the deprecated list form, to which a table cannot be added. */
  readonly isList: boolean;
  /** Whether static assets are served before the Worker runs, so that no rule would see their requests. */
  readonly servesFiles: boolean;
}

/** The configuration that `init` creates in a directory that has none. */
export const DEFAULT_DESTINATION: RulesDestination = {
  file: "wrangler.jsonc",
  format: "json",
  at: ["vars", "RULES"],
  isList: false,
  servesFiles: false,
};

export function findRulesDestination(source: ConfigFile, list: RuleList | undefined): RulesDestination {
  const { file, format, rulesIn, config } = list?.source ?? source;
  const env = list?.env === undefined ? [] : ["env", list.env];
  const variables = format === "cf" ? ["worker", "env"] : [...env, "vars"];
  const at = rulesIn === undefined ? [...variables, "RULES"] : [rulesIn];
  const isList = isListForm(rulesIn === undefined ? list?.vars.RULES : config[rulesIn]);
  return { file, format, at, isList, servesFiles: list?.served !== undefined };
}

/** Formats the rules for pasting: as tables to append to a TOML file, or as a property of a JSON file. */
export function formatRulesSnippet(
  { format, at, isList }: RulesDestination,
  rules: readonly RawRule[],
): string {
  if (rules.length === 0) {
    return "";
  }
  const entries = Object.entries(toRulesByName(rules));
  if (format === "toml") {
    return isList
      ? formatTomlBlock(at, rules)
      : entries.map(([name, rule]) => formatTomlBlock([...at, name], rule)).join("\n\n");
  }
  const items = isList
    ? rules.map(formatInlineJson)
    : entries.map(([name, rule]) => `${JSON.stringify(name)}: ${formatInlineJson(rule)}`);
  const [open, close] = isList ? "[]" : "{}";
  const value = `${open}\n  ${items.join(",\n  ")}\n${close}`;
  return format === "cf" ? `RULES: bindings.json(${value})` : `${JSON.stringify(at.at(-1))}: ${value}`;
}

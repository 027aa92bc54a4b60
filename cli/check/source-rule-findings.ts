/** The warnings and problems that concern where a Worker's rules are defined. */
import { quote } from "../../shared/quote.ts";
import { createProblem, type RuleProblem } from "../../shared/rules/parsing/rule-problem.ts";
import { isTable } from "../../shared/rules/parsing/rule-schema.ts";
import type { ConfigFile } from "../config/config-file.ts";
import { formatTomlKey } from "../config/edit/toml-text.ts";
import type { Position } from "../config/positions.ts";
import type { Scope } from "../config/worker-config.ts";
import type { CodeAnalysis } from "../source/analysis.ts";
import type { SourceRuleList, SourceRules } from "../source/types.ts";
import type { Warning } from "./warnings.ts";

/** Returns the text and the position of a warning for each value that is not a constant. */
export const describeUnreadableRules = (
  { sourceRules }: CodeAnalysis,
  format: ConfigFile["format"],
): readonly (Partial<Position> & { readonly file: string; readonly text: string })[] =>
  (sourceRules?.unreadable ?? []).map(({ rule, ...position }) => {
    const subject = rule === undefined ? "rules in this code were" : `the rule ${quote(rule)} was`;
    const advice =
      sourceRules?.callsCreateLimiter === true
        ? `Write a constant here. To change a limit in one environment, add it to that environment's RULES: ${formatLimitEntry(rule ?? "api", format)}`
        : "Use constants, or check the running Worker with --url";
    return {
      ...position,
      text: `${subject} not checked, because a value is known only at run time. ${advice}`,
    };
  });

const formatLimitEntry = (rule: string, format: ConfigFile["format"]): string =>
  format === "toml"
    ? `[env.staging.vars.RULES.${formatTomlKey(rule)}] with limit = 1000`
    : format === "cf"
      ? `RULES: bindings.json({ ${JSON.stringify(rule)}: { limit: 1000 } })`
      : `"vars": { "RULES": { ${JSON.stringify(rule)}: { "limit": 1000 } } }`;

export function findUnusedVariableWarnings(
  rules: SourceRules | undefined,
  scopes: readonly Scope[],
): readonly Warning[] {
  if (rules === undefined || rules.readsVariable || rules.lists.length === 0) {
    return [];
  }
  const text = "has no effect, because every middleware has the option `rules`, which replaces it";
  return scopes
    .filter(({ vars }) => vars.RULES !== undefined)
    .map(({ at }) => ({
      kind: "unused-variable",
      rule: "vars",
      field: "RULES",
      text,
      at: [...at, "vars", "RULES"],
    }));
}

const getRuleName = (table: unknown): unknown => (isTable(table) ? table.name : undefined);

/** Finds the rules of a list in the variable RULES that `createLimiter` ignores, because it has a rule of the same name. */
export const findNameConflicts = (
  tables: readonly unknown[],
  lists: readonly SourceRuleList[],
): readonly RuleProblem[] =>
  tables.map(getRuleName).flatMap((name, index) => {
    const other = lists.find(
      ({ isCreateLimiter, source }) =>
        isCreateLimiter && Object.hasOwn(source.config.rules as object, String(name)),
    );
    if (other === undefined || typeof name !== "string") {
      return [];
    }
    const found = `${quote(name)}, which is also the name of a rule in ${other.source.file}`;
    return createProblem(name, "name", found, "a unique name. The rule in code takes precedence", [
      index,
      "name",
    ]);
  });

/** Finds the mistakes in the variable RULES that stop the Worker at startup, as a mistake in a rule in code does. */
import * as v from "valibot";
import { describeNonTable, parseRuleTable } from "../rule.ts";
import type { FieldTable } from "./field.ts";
import { UNKNOWN_FIELD } from "./mismatch.ts";
import { RULE_FIELDS } from "./rule-fields.ts";
import type { RuleProblem } from "./rule-problem.ts";
import { isTable } from "./rule-schema.ts";
import { mergeRuleTables } from "./rule-sources.ts";
import { applyDefaults, isRuleTable, type RuleTable } from "./rule-table.ts";
import { extractRules } from "./rules-text.ts";

export interface StartupProblems {
  readonly certain: readonly RuleProblem[];
  /**
   * Missing fields and conflicts between fields, in entries for rules that are not in the limiter's code. They are no
   * mistakes if the entry changes single fields of a limiter that is created later.
   */
  readonly incomplete: readonly RuleProblem[];
}

/**
 * @param code the limiter's rules in code
 * @param variable the variable RULES, in any form
 */
export function findStartupProblems(code: RuleTable, variable: unknown): StartupProblems {
  const entries = extractRules(variable) ?? {};
  if (!isRuleTable(entries)) {
    const isEmpty = entries === "" || (typeof entries === "object" && Object.keys(entries).length === 0);
    return { certain: isEmpty ? [] : [describeNonTable(entries)], incomplete: [] };
  }

  const others = Object.entries(entries).filter(([name]) => !Object.hasOwn(code, name));
  const parsed = parseRuleTable(Object.fromEntries(others));
  const { certain = [], incomplete = [] } = Object.groupBy(parsed.ok ? [] : parsed.problems, (problem) =>
    isWrongInAnyRule(problem, others[problem.at[0] as number]) ? "certain" : "incomplete",
  );
  return { certain: [...mergeRuleTables(code, variable).problems, ...certain], incomplete };
}

/** @param entry `undefined` for a problem with all rules */
function isWrongInAnyRule({ at, found }: RuleProblem, entry: [string, unknown] | undefined): boolean {
  const [name = "", definition] = entry ?? [];
  if (!isTable(definition) || found === UNKNOWN_FIELD) {
    return true;
  }

  const field = String(at[1]);
  const value = applyDefaults(name, definition)[field];
  const schema = (RULE_FIELDS as FieldTable)[field];
  return value !== undefined && (schema === undefined || !v.is(schema, value));
}

/**
 * Finds the forms of rules that version 0.10.0 accepted and today's does not. Such rules limit a running site, so they
 * must not be skipped like a typo. They stop the Worker at startup instead.
 */
import { quote } from "../../quote.ts";
import { createProblem, type RuleProblem } from "./rule-problem.ts";
import { isTable } from "./rule-schema.ts";

/** Reading a list as a table would give its rules other ids, and so reset their counters and bans. */
export function findListProblems(rules: unknown): readonly RuleProblem[] {
  if (!Array.isArray(rules) || rules.length === 0) {
    return [];
  }

  const expected =
    'rules by name, such as [vars.RULES.login]. Run "onecount convert" of version 0.10.0, as docs/upgrading.md in the package describes. Rewriting the list yourself would drop its counters and bans';
  return [createProblem("RULES", "", "a list", expected)];
}

/** The problem's path is relative to the rule. */
export function findStrictProblems(rule: unknown, label: string): readonly RuleProblem[] {
  if (!isTable(rule) || rule.strict === undefined) {
    return [];
  }

  const exact = rule.strict !== false;
  const expected = `no value. Replace it with exact = ${exact}${exact ? ", and delete the rule's threshold and grace" : ""}. That resets no counter`;
  return [createProblem(label, "strict", quote(rule.strict), expected, ["strict"])];
}

/** @param rules the result of `extractRules` */
export const findRemovedForms = (rules: unknown): readonly RuleProblem[] =>
  isTable(rules)
    ? Object.entries(rules).flatMap(([name, rule]) => findStrictProblems(rule, name))
    : findListProblems(rules);

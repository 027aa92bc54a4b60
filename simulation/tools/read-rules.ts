import { formatProblem, parseRules, type Rule } from "../../shared/rules/rule.ts";

/** Parses rules as written in a configuration, and adds a missing `name` or `key`. Throws if one is invalid. */
export function readRules(configured: readonly object[]): readonly Rule[] {
  const named = configured.map((rule, index) => ({ name: `rule-${index + 1}`, key: ["ip"], ...rule }));
  const parsed = parseRules(named);
  if (!parsed.ok) {
    throw new Error(parsed.problems.map(formatProblem).join("\n"));
  }
  return parsed.rules;
}

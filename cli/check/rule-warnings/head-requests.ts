/** Warns about rules that a client avoids by sending HEAD instead of GET. */

import { listExceptions } from "../../../shared/rules/matching/exceptions.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { Finding } from "./finding.ts";
import { coversRule } from "./overlaps.ts";
import type { RuleWithPlans } from "./rule-groups.ts";

export function findHeadWarnings(rule: Rule, all: readonly RuleWithPlans[]): readonly Finding[] {
  const { methods = [] } = rule.match;
  const excludesHead = listExceptions(rule.match).some((not) => not.methods?.includes("HEAD"));
  if (!methods.includes("GET") || methods.includes("HEAD") || excludesHead) {
    return [];
  }
  const asHead: Rule = { ...rule, match: { ...rule.match, methods: ["HEAD"] } };
  // Only a rule that names HEAD is a deliberate choice. A rule for all methods usually has a far higher limit.
  const hasOwnRule = all.some(({ rules: [{ plan: _, ...other }] }) => {
    return other.match.methods !== undefined && other.mode === rule.mode && coversRule(other, asHead);
  });
  if (hasOwnRule) {
    return [];
  }
  const text =
    'the rule covers GET but not HEAD. Most frameworks run the GET handler for a HEAD request, so a client can run it without this limit. Add "HEAD"';
  return [{ kind: "head-unlimited", at: ["match", "methods"], text }];
}

/** Groups parsed rules by the configured rule that they come from. */
import type { Rule } from "../../../shared/rules/rule.ts";

export interface RuleWithPlans {
  /** The rule's index in the configuration. */
  readonly at: number;
  readonly name: string;
  /**
   * The rule itself. If it has plans: first the variant for requests without a plan, then one variant for
   * each plan.
   */
  readonly rules: readonly [Rule, ...Rule[]];
  readonly candidate: Rule | undefined;
}

/**
 * Relies on `parseRules`, which keeps the configured order and returns the variants of one rule next to each
 * other.
 */
export function groupRuleVariants(rules: readonly Rule[]): readonly RuleWithPlans[] {
  const groups: { at: number; name: string; rules: [Rule, ...Rule[]]; candidate: Rule | undefined }[] = [];
  for (const rule of rules) {
    const last = groups.at(-1);
    if (last !== undefined && rule.isCandidate) {
      last.candidate = rule;
    } else if (last?.name === rule.name) {
      last.rules.push(rule);
    } else {
      groups.push({ at: groups.length, name: rule.name, rules: [rule], candidate: undefined });
    }
  }
  return groups;
}

/** The name of a variant: `plan "pro"`, `no plan`, `candidate`; empty for the rule itself. */
export function formatVariantName({ plan, isCandidate }: Pick<Rule, "plan" | "isCandidate">): string {
  if (isCandidate) {
    return "candidate";
  }
  if (plan === undefined) {
    return "";
  }
  return plan.name === undefined ? "no plan" : `plan ${JSON.stringify(plan.name)}`;
}

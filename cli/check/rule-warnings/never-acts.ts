/** Warns about a rule whose limit no client can reach, because another rule rejects it first. */
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";
import { formatVariantName, type RuleWithPlans } from "../context/rule-groups.ts";
import { isMadeRedundantBy } from "./redundant-rules.ts";
import { findUnreachableLimit, findUnreachableLimitInCode } from "./unreachable-limits.ts";

type Code = "never-acts" | "limit-unreachable";

function findNeverActsWarnings(
  entry: RuleWithPlans,
  all: readonly RuleWithPlans[],
): readonly Finding<Code>[] {
  const others = all.filter((other) => other !== entry);
  const preempted = entry.rules.map((rule) => ({
    rule,
    by: others.find((other) =>
      other.rules.some(
        (variant) => isMadeRedundantBy(rule, variant) && !isEarlierOfMutualPair(rule, variant, entry, other),
      ),
    ),
  }));
  const isRedundant = preempted.every(({ by }) => by !== undefined);
  const [unreachable] = findUnreachableLimit(entry, all);
  if (unreachable !== undefined) {
    return [isRedundant ? { ...unreachable, kind: "never-acts" } : unreachable];
  }
  if (isRedundant) {
    const text = `the rule ${JSON.stringify(preempted[0]?.by?.name)} always rejects a request before this rule would. Lower this limit, or remove the rule`;
    return [{ kind: "never-acts", at: [], text }];
  }
  return preempted.flatMap(({ rule, by }) => {
    if (by === undefined) {
      return [];
    }
    const name = rule.plan?.name;
    const at = name === undefined ? ["limit"] : ["limits", name];
    const text = `the rule ${JSON.stringify(by.name)} always rejects a request of ${formatVariantName(rule)} before this rule would. Lower this limit, or raise the other`;
    return [{ kind: "never-acts", at, text }];
  });
}

/** If two rules each keep the other from acting, only the later one gets the warning. */
const isEarlierOfMutualPair = (rule: Rule, other: Rule, entry: RuleWithPlans, by: RuleWithPlans): boolean =>
  entry.at < by.at && isMadeRedundantBy(other, rule);

export const neverActsCheck: RuleCheck<Code> = {
  codes: {
    "never-acts": { topic: "settings", help: "Lower this rule's limit, or remove the rule." },
    "limit-unreachable": {
      topic: "settings",
      help: "Add the route to the wider rule's [`match.not`](rules.md#exceptions).",
    },
  },
  run: ({ entry, all, code, limiters = [] }) =>
    // Rules that look alike, such as one for a user and one for a team, differ if code supplies their keys.
    code?.choosesKeys === true
      ? findUnreachableLimitInCode(entry, all, limiters)
      : findNeverActsWarnings(entry, all),
};

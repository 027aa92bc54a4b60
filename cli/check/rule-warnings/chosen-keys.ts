/** Warns about a key that a client can choose or omit. */
import { findPartKind, isNamedKind } from "../../../shared/request/key-part-kinds.ts";
import { isEnforced } from "../../../shared/rules/enforced.ts";
import { isPattern } from "../../../shared/rules/matching/value-pattern.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";
import type { RuleWithPlans } from "../context/rule-groups.ts";
import { coversRule, hasTrustedKey } from "./overlaps.ts";

type Code = "missing-skips";

/**
 * Returns the parts of the key that a client can choose freely. A part is excluded if the rule matches only a
 * fixed list of its values.
 */
const getClientControlledParts = ({ key, match }: Rule): readonly string[] =>
  key.filter((part) => {
    const kind = findPartKind(part);
    if (kind === undefined || !isNamedKind(kind)) {
      return false;
    }
    const name = part.slice(part.indexOf(":") + 1);
    const values = { header: match.headers, cookie: undefined, query: match.query }[kind]?.[name];
    return values === undefined || values.some((value) => value === "*" || isPattern(value));
  });

/** Whether these rules limit all requests that `rule` matches, by a key that clients cannot change. */
function isBackstopFor({ rules }: RuleWithPlans, rule: Rule): boolean {
  // Together, a rule's plans cover every request that it matches, so the plan is ignored.
  const { plan: _, ...first } = rules[0];
  return rules.every((variant) => isEnforced(variant) && hasTrustedKey(variant)) && coversRule(first, rule);
}

function findKeyWarnings(
  { rules, ...entry }: RuleWithPlans,
  all: readonly RuleWithPlans[],
): readonly Finding<Code>[] {
  const [rule] = rules;
  const clientControlled = getClientControlledParts(rule);
  if (clientControlled.length === 0 || !isEnforced(rule)) {
    return [];
  }
  if (all.some((other) => other.at !== entry.at && isBackstopFor(other, rule))) {
    return [];
  }
  const parts = clientControlled.join(", ");
  const backstopAdvice = 'Add a rule with key = ["ip"] for the same requests';
  const isProxyHeader = /forwarded|-ip\b/.test(parts);
  const advice = isProxyHeader
    ? 'Behind a proxy, set the variable TRUSTED_PROXIES and use key = ["ip"]'
    : backstopAdvice;
  const warnings: Finding<Code>[] = [
    {
      kind: "key-chosen",
      at: ["key"],
      text: `a client that changes ${parts} gets a new counter. ${advice}`,
    },
  ];
  if (rule.missing === "skip") {
    const text = `a client that omits ${parts} is not limited. ${backstopAdvice}, or set missing to "ip" or "deny"`;
    warnings.push({ kind: "missing-skips", at: ["missing"], text });
  }
  return warnings;
}

export const chosenKeyCheck: RuleCheck<Code> = {
  codes: {
    "missing-skips": { topic: "evasion", help: 'Set `missing` to `"ip"` or `"deny"`.' },
  },
  run: ({ entry, all }) => findKeyWarnings(entry, all),
};

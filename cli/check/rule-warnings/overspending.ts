/** Warns about quotas that a client can exceed by far more than their author expects. */

import { getLocalAllowance } from "../../../shared/rules/bounds/bound.ts";
import { isEnforced } from "../../../shared/rules/enforced.ts";
import { isTable } from "../../../shared/rules/parsing/rule-schema.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";

type Code = "quota-inexact";

/** A window of a week or more is a quota, and even a quiet client reaches many isolates in that time. */
const LONG_WINDOW_MS = 7 * 86_400_000;

/** @param raw the rule as configured, because a value that the author has chosen needs no warning */
function findOverspendingWarnings(rule: Rule, raw: unknown): readonly Finding<Code>[] {
  if (!isTable(raw) || !isEnforced(rule)) {
    return [];
  }

  const allowance = getLocalAllowance(rule);
  if (rule.window < LONG_WINDOW_MS || allowance === 0 || raw.exact === false) {
    return [];
  }
  const text = `each new isolate may allow ${allowance} beyond this quota, and a client reaches many isolates in such a long window. Set exact = true, without a threshold, or accept the extra requests with exact = false`;
  return [{ kind: "quota-inexact", at: ["window"], text }];
}

export const overspendingCheck: RuleCheck<Code> = {
  codes: {
    "quota-inexact": {
      topic: "evasion",
      help: "Set `exact = true` without a threshold, or accept [the extra requests](quotas.md#quotas-that-are-not-exact) with `exact = false`.",
    },
  },
  run: ({ rule, raw }) => findOverspendingWarnings(rule, raw),
};

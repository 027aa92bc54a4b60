/** Warns about a limit of 0. In some other tools, it means unlimited. */
import { isEnforced } from "../../../shared/rules/enforced.ts";
import { LOG_EVENT } from "../../project/warning-codes.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";
import type { RuleWithPlans } from "../context/rule-groups.ts";
import { sellsOnlyCredits } from "./rule-notes.ts";

type Code = "denies-all";

function findZeroLimitWarnings({ rules }: RuleWithPlans): readonly Finding<Code>[] {
  if (!rules.every((rule) => rule.limit === 0 && isEnforced(rule))) {
    return [];
  }
  const text = "limit = 0 rejects every matching request. To allow them all, remove the rule";
  return [{ kind: "denies-all", at: ["limit"], text }];
}

export const zeroLimitCheck: RuleCheck<Code> = {
  codes: {
    "denies-all": LOG_EVENT,
  },
  run: ({ entry, code }) => (sellsOnlyCredits(entry, code?.addsCredits) ? [] : findZeroLimitWarnings(entry)),
};

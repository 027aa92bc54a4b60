/** Warns about a candidate that equals its rule. */

import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";
import type { RuleWithPlans } from "../context/rule-groups.ts";

type Code = "candidate-same";

function findCandidateWarnings({ rules, candidate }: RuleWithPlans): readonly Finding<Code>[] {
  const [rule] = rules;
  if (candidate === undefined || rules.length > 1) {
    return [];
  }
  if (
    candidate.limit !== rule.limit ||
    candidate.window !== rule.window ||
    candidate.calendar?.unit !== rule.calendar?.unit
  ) {
    return [];
  }
  const text =
    "the candidate has the same limit and window as the rule. Change one of them, or remove the candidate";
  return [{ kind: "candidate-same", at: ["candidate"], text }];
}

export const candidateCheck: RuleCheck<Code> = {
  codes: {
    "candidate-same": {
      topic: "settings",
      help: "Change the candidate's limit or window, or remove the candidate.",
    },
  },
  run: ({ entry }) => findCandidateWarnings(entry),
};

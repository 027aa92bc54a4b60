/** Warns about a threshold that lets a few isolates allow the whole limit. */
import { THRESHOLD_DEFAULT } from "../../../shared/rules/parsing/rule-schema.ts";
import { EXACT_LIMIT_MAX } from "../../../shared/rules/parsing/rule-table.ts";
import type { RuleCheck } from "../context/check-types.ts";
import type { Finding } from "../context/finding.ts";
import { formatVariantName, type RuleWithPlans } from "../context/rule-groups.ts";

type Code = "threshold-high" | "threshold-at-limit";

/**
 * This many isolates together should not be able to allow the whole limit before any of them contacts the
 * owner.
 */
const ASSUMED_ISOLATES = 4;

/** Checks only the plan with the lowest limit, which is the worst case. */
function findThresholdWarnings({ rules }: RuleWithPlans): readonly Finding<Code>[] {
  const [first, ...others] = rules.filter((rule) => rule.limit > 0);
  if (first === undefined) {
    return [];
  }
  const { limit, threshold, excessMax, ...rule } = others.reduce(
    (lowest, other) => (other.limit < lowest.limit ? other : lowest),
    first,
  );
  // With an automatic threshold, the rule states its own maximum overshoot.
  if (excessMax !== undefined || threshold === 1 || threshold <= limit / ASSUMED_ISOLATES) {
    return [];
  }
  // The defaults accept this overshoot for every limit that they do not make exact.
  if (threshold <= THRESHOLD_DEFAULT && limit > EXACT_LIMIT_MAX) {
    return [];
  }
  const plan = formatVariantName(rule);
  const limitText = `the limit ${limit}${plan === "" ? "" : ` of ${plan}`}`;
  const suggested = Math.max(1, Math.floor(limit / ASSUMED_ISOLATES));
  const exactAdvice = "Set exact = true, without a threshold";
  if (threshold >= limit) {
    const advice =
      suggested === 1 ? exactAdvice : `Set threshold to ${suggested}, or replace it with exact = true`;
    const text = `the threshold ${threshold} is not below ${limitText}, so each isolate may allow ${threshold - 1} requests before it contacts the Durable Object. ${advice}`;
    return [{ kind: "threshold-at-limit", at: ["threshold"], text }];
  }
  const allowedLocally = ASSUMED_ISOLATES * (threshold - 1);
  const text = `the threshold ${threshold} is above a quarter of ${limitText}, so ${ASSUMED_ISOLATES} isolates may allow ${allowedLocally} requests before they contact the Durable Object. ${suggested === 1 ? exactAdvice : `Set threshold to ${suggested} or less`}`;
  return [{ kind: "threshold-high", at: ["threshold"], text }];
}

export const thresholdCheck: RuleCheck<Code> = {
  codes: {
    "threshold-high": {
      topic: "evasion",
      help: "Lower `threshold` to a quarter of the limit, or [replace it with `exact = true`](../concepts/accuracy.md#choose-a-setting).",
    },
    "threshold-at-limit": {
      topic: "evasion",
      help: "The fix is that of [`threshold-high`](#threshold-high).",
    },
  },
  run: ({ entry }) => findThresholdWarnings(entry),
};

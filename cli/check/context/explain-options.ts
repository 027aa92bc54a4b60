/**
 * Explains the effect and cost of a rule's optional settings, where its guarantee (`shared/rules/bounds/bound.ts`)
 * does not cover them.
 */

import { getMaxLeased } from "../../../shared/rules/bounds/lease-limits.ts";
import { getMissProbability, getSpreadPlan } from "../../../shared/rules/bounds/spread-plan.ts";
import { MIN_ISOLATE_ESTIMATE } from "../../../shared/rules/bounds/threshold.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { formatDuration } from "../../../shared/time.ts";

type RuleTuning = Pick<
  Rule,
  | "limit"
  | "window"
  | "burst"
  | "threshold"
  | "excessMax"
  | "lease"
  | "grace"
  | "spread"
  | "algorithm"
  | "warnAt"
  | "warnAgainAt"
  | "warnRemaining"
  | "waitMax"
>;

/** Returns one sentence for each setting that is enabled. */
export const explainRuleOptions = (rule: RuleTuning): readonly string[] => [
  ...explainAutoThreshold(rule),
  ...explainGrace(rule),
  ...explainLease(rule),
  ...explainSpread(rule),
  ...explainWarnAt(rule),
  ...explainWarnRemaining(rule),
  ...explainWaiting(rule),
];

function explainAutoThreshold({ threshold, excessMax }: RuleTuning): readonly string[] {
  if (excessMax === undefined) {
    return [];
  }
  if (threshold === 1) {
    return [
      `threshold = auto: excess_max = ${excessMax} leaves no local allowance, so the threshold is 1 and the owner counts every client from its first request`,
    ];
  }
  return [
    `threshold = auto: ${threshold} while up to ${MIN_ISOLATE_ESTIMATE} isolates see a claimed client, and lower with more isolates; one widely spread client lowers it for all clients`,
  ];
}

function explainGrace({ grace, threshold }: RuleTuning): readonly string[] {
  if (grace === 0) {
    return [];
  }
  return [
    `grace = ${grace}: reaching the threshold adds no latency; each isolate may allow ${threshold - 1} + ${grace} before the owner replies, which the guarantee includes`,
  ];
}

function explainLease({ lease: fraction, limit, window, burst }: RuleTuning): readonly string[] {
  if (fraction === 0) {
    return [];
  }
  if (getMaxLeased(limit, window, burst) === 0) {
    return [`lease = ${fraction}: has no effect, because the limit or the burst is too small for leases`];
  }
  const amount =
    fraction === "auto" ? "the quota that it is likely to use" : `${fraction} of the remaining quota`;
  return [
    `lease = ${fraction}: adds no overshoot; if a client sends often enough to one isolate, the owner grants that isolate ${amount} in advance, and revokes it when others need it. Slower clients wait for the owner once they have no local allowance`,
  ];
}

function explainSpread(rule: RuleTuning): readonly string[] {
  if (rule.spread !== "auto") {
    return [];
  }
  const plan = getSpreadPlan(rule);
  if (plan === undefined) {
    return ["spread = auto: has no effect with a threshold of 1, because the owner counts every request"];
  }
  const { reports, probability } = plan;
  const missed = getMissProbability(plan, rule.limit);
  const odds =
    missed === 0 ? "is always detected" : `is missed with a probability of ${formatPercent(missed)}`;
  return [
    `spread = auto: a client that reaches the threshold in no isolate is claimed once ${reports} isolates have sampled its requests, each request with a probability of ${formatPercent(probability)}; if it uses its limit in one burst, it ${odds}. Its requests are allowed until the claim reaches all isolates`,
  ];
}

function explainWarnAt({ warnAt, warnAgainAt }: RuleTuning): readonly string[] {
  if (warnAt === undefined) {
    return [];
  }
  const levels = warnAgainAt === undefined ? warnAt : `[${[warnAt, ...warnAgainAt].join(", ")}]`;
  return [
    `warn_at = ${levels}: your handler gets the header x-near-limit; a warning is sent only if the Worker has WARN_QUEUE, or WARN_URL and the secret WARN_SECRET`,
  ];
}

function explainWarnRemaining({ warnRemaining }: RuleTuning): readonly string[] {
  if (warnRemaining === undefined) {
    return [];
  }
  return [
    `warn_remaining = [${warnRemaining.join(", ")}]: a warning is sent when a client's quota and credits fall to a level, if the Worker has WARN_QUEUE, or WARN_URL and the secret WARN_SECRET`,
  ];
}

function explainWaiting({ waitMax }: RuleTuning): readonly string[] {
  if (waitMax === undefined) {
    return [];
  }
  return [`over = wait: requests over the limit are queued for up to ${formatDuration(waitMax)}`];
}

/** Formats a fraction as a percentage with two significant digits. */
const formatPercent = (fraction: number): string => `${Number((100 * fraction).toPrecision(2))} %`;

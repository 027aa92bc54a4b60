/**
 * Explains the effect and cost of a rule's optional settings, where its guarantee (`shared/rules/bound.ts`)
 * does not cover them.
 */

import { formatDuration } from "../../time.ts";
import type { Rule } from "../rule.ts";
import { getMissProbability, getSpreadPlan } from "../spread-plan.ts";
import { MIN_ISOLATE_ESTIMATE } from "../threshold.ts";

type RuleTuning = Pick<
  Rule,
  | "limit"
  | "threshold"
  | "excessMax"
  | "lease"
  | "grace"
  | "strict"
  | "spread"
  | "algorithm"
  | "warnAt"
  | "waitMax"
>;

/** Returns one sentence for each setting that is enabled. */
export const explainRuleOptions = (rule: RuleTuning): readonly string[] => [
  ...explainAutoThreshold(rule),
  ...explainGrace(rule),
  ...explainLease(rule),
  ...explainStrict(rule),
  ...explainSpread(rule),
  ...explainWarnAt(rule),
  ...explainWaiting(rule),
];

function explainAutoThreshold({ threshold, excessMax }: RuleTuning): readonly string[] {
  if (excessMax === undefined) return [];
  if (threshold === 1)
    return [
      `threshold = auto: excess_max = ${excessMax} leaves nothing to admit silently, so it is 1 and every request asks`,
    ];
  return [
    `threshold = auto: ${threshold} while no more than ${MIN_ISOLATE_ESTIMATE} isolates are known to see a busy client, lower when there are more; one client that is seen everywhere lowers it for all`,
  ];
}

function explainGrace({ grace, threshold }: RuleTuning): readonly string[] {
  if (grace === 0) return [];
  return [
    `grace = ${grace}: requests need not wait for the claim; each isolate may admit ${threshold - 1} + ${grace} before its owner has answered, which the guarantee counts`,
  ];
}

function explainLease({ lease: fraction }: RuleTuning): readonly string[] {
  if (fraction === 0) return [];
  const amount = fraction === "auto" ? "what it has use for" : `${fraction} of what is left`;
  return [
    `lease = ${fraction}: no more is admitted; most requests of a claimed client need not wait, as its owner lends an isolate ${amount} ahead, and takes it back when others need it`,
  ];
}

function explainStrict({ strict: isolates }: RuleTuning): readonly string[] {
  if (isolates === 0) return [];
  return [
    `strict = ${isolates}: means threshold = 1, which is exact for any number of isolates; write that instead`,
  ];
}

function explainSpread(rule: RuleTuning): readonly string[] {
  if (rule.spread === "off") return [];
  const plan = getSpreadPlan(rule);
  if (plan === undefined) return ["spread = auto: does nothing with threshold 1, where every request asks"];
  const { reports, probability } = plan;
  const missed = getMissProbability(plan, rule.limit);
  const odds = missed === 0 ? "is always found" : `is missed with a probability of ${formatPercent(missed)}`;
  return [
    `spread = auto: a client that reaches the threshold nowhere is claimed once ${reports} of its requests in a window were picked, each with a probability of ${formatPercent(probability)}; at its limit it ${odds}. What it sends until all have heard of the claim is admitted`,
  ];
}

function explainWarnAt({ warnAt }: RuleTuning): readonly string[] {
  if (warnAt === undefined) return [];
  return [
    `warn_at = ${warnAt}: the site gets the header x-near-limit; a warning goes out only if the Worker has WARN_QUEUE, or WARN_URL and the secret WARN_SECRET`,
  ];
}

function explainWaiting({ waitMax }: RuleTuning): readonly string[] {
  if (waitMax === undefined) return [];
  return [
    `over = wait: requests beyond the limit wait for their turn, for ${formatDuration(waitMax)} at most`,
  ];
}

/** Formats a fraction as a percentage with two significant digits. */
const formatPercent = (fraction: number): string => `${Number((100 * fraction).toPrecision(2))} %`;

/**
 * Explains the effect and cost of a rule's switches, as far as its guarantee (`shared/rules/bound.ts`) does
 * not mention them.
 */

import { formatDuration } from "../../time.ts";
import type { Rule } from "../rule.ts";
import { missProbability, spreadPlan } from "../spread-plan.ts";
import { SOURCES_FLOOR } from "../threshold.ts";

type Switched = Pick<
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

/** One sentence for each switch that is on. */
export const explainSwitches = (rule: Switched): readonly string[] => [
  ...automatic(rule),
  ...grace(rule),
  ...lease(rule),
  ...strict(rule),
  ...spread(rule),
  ...warning(rule),
  ...waiting(rule),
];

function automatic({ threshold, excessMax }: Switched): readonly string[] {
  if (excessMax === undefined) return [];
  if (threshold === 1)
    return [
      `threshold = auto: excess_max = ${excessMax} leaves nothing to admit silently, so it is 1 and every request asks`,
    ];
  return [
    `threshold = auto: ${threshold} while no more than ${SOURCES_FLOOR} isolates are known to see a busy client, lower when there are more; one client that is seen everywhere lowers it for all`,
  ];
}

function grace({ grace: credit, threshold }: Switched): readonly string[] {
  if (credit === 0) return [];
  return [
    `grace = ${credit}: requests need not wait for the claim; each isolate may admit ${threshold - 1} + ${credit} before its owner has answered, which the guarantee counts`,
  ];
}

function lease({ lease: share }: Switched): readonly string[] {
  if (share === 0) return [];
  const most = share === "auto" ? "what it has use for" : `${share} of what is left`;
  return [
    `lease = ${share}: no more is admitted; most requests of a claimed client need not wait, as its owner lends an isolate ${most} ahead, and takes it back when others need it`,
  ];
}

function strict({ strict: isolates }: Switched): readonly string[] {
  if (isolates === 0) return [];
  return [
    `strict = ${isolates}: means threshold = 1, which is exact for any number of isolates; write that instead`,
  ];
}

function spread(rule: Switched): readonly string[] {
  if (rule.spread === "off") return [];
  const plan = spreadPlan(rule);
  if (plan === undefined) return ["spread = auto: does nothing with threshold 1, where every request asks"];
  const { reports, probability } = plan;
  const missed = missProbability(plan, rule.limit);
  const odds = missed === 0 ? "is always found" : `is missed with a probability of ${share(missed)}`;
  return [
    `spread = auto: a client that reaches the threshold nowhere is claimed once ${reports} of its requests in a window were picked, each with a probability of ${share(probability)}; at its limit it ${odds}. What it sends until all have heard of the claim is admitted`,
  ];
}

function warning({ warnAt }: Switched): readonly string[] {
  if (warnAt === undefined) return [];
  return [
    `warn_at = ${warnAt}: the site gets the header x-near-limit; a warning goes out only if the Worker has WARN_QUEUE, or WARN_URL and the secret WARN_SECRET`,
  ];
}

function waiting({ waitMax }: Switched): readonly string[] {
  if (waitMax === undefined) return [];
  return [
    `over = wait: requests beyond the limit wait for their turn, for ${formatDuration(waitMax)} at most`,
  ];
}

/** A percentage with two significant digits. */
const share = (part: number): string => `${Number((100 * part).toPrecision(2))} %`;

/**
 * The automatic threshold: the highest threshold that keeps the overshoot within `excess_max`.
 *
 * Before an owner replies, k isolates can allow (k − 1)(T − 1 + N) beyond the limit L, where T is the
 * threshold and N the grace. With T − 1 + N = ⌊excess_max · L / (k̂ − 1)⌋, the overshoot stays within
 * excess_max · L for every k up to the estimate k̂.
 */

import { ALGORITHMS } from "../../algorithms/table.ts";
import type { Algorithm } from "../../protocol/policy.ts";
import { THRESHOLD_DEFAULT } from "../parsing/rule-schema.ts";
import type { Rule } from "../rule-types.ts";

/**
 * The initial and lowest estimate of how many isolates see a hot client. It is about the number for a client
 * that stays in one region.
 */
export const MIN_ISOLATE_ESTIMATE = 4;

/** The values that an automatic threshold depends on. */
export interface AutoThresholdInputs {
  readonly algorithm: Algorithm;
  readonly limit: number;
  /** The accepted overshoot, as a fraction of the limit. */
  readonly excessMax: number;
}

/**
 * Returns the local allowance: the cost that one isolate may allow before the owner replies, if this many
 * isolates (at least 2) see the client.
 */
export function getAutoLocalAllowance(
  { algorithm, limit, excessMax }: AutoThresholdInputs,
  isolateCount: number,
): number {
  const overshootingIsolates = ALGORITHMS[algorithm].countOvershootingIsolates(isolateCount);
  return Math.min(limit - 1, Math.floor((excessMax * limit) / overshootingIsolates));
}

/**
 * Returns the initial threshold and grace, for `MIN_ISOLATE_ESTIMATE` isolates. Later values are never
 * higher.
 * @param maxCost another upper limit, such as a bucket's burst
 * @param grace as in the rule. `auto` takes half of the local allowance. With more, isolates would contact
 *   the owner for clients that stop anyway. With less, more requests would wait for the owner.
 */
export function getAutoThresholdAndGrace(
  inputs: AutoThresholdInputs,
  maxCost: number,
  grace: "auto" | number,
): Pick<Rule, "threshold" | "grace"> {
  const localAllowance = Math.min(getAutoLocalAllowance(inputs, MIN_ISOLATE_ESTIMATE), maxCost - 1);
  const cappedGrace = Math.min(localAllowance, grace === "auto" ? Math.ceil(localAllowance / 2) : grace);
  return { threshold: 1 + localAllowance - cappedGrace, grace: cappedGrace };
}

/**
 * Returns the default threshold.
 * @param maxCost the largest cost that can be granted to one isolate
 */
export const getDefaultThreshold = (maxCost: number): number => Math.min(THRESHOLD_DEFAULT, maxCost);

/** Returns the default grace: half the threshold. A rule with a threshold of 1 gets 0 and stays exact. */
export const getDefaultGrace = (threshold: number): number => Math.floor(threshold / 2);

/** Returns the overshoot that an automatic threshold accepts, in units of cost. */
export const getTargetOvershoot = ({ limit, excessMax = 0 }: Pick<Rule, "limit" | "excessMax">): number =>
  Math.floor(excessMax * limit);

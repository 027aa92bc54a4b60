/** The largest amount that a rule can grant at once. */

import { ALGORITHMS, type Algorithm } from "../../algorithms/table.ts";
import { LIMIT_MAX, LIMIT_TIMES_WINDOW_MAX } from "../parsing/rule-schema.ts";

/**
 * Returns the largest cost that can ever be granted: the size of the token bucket, or the limit. A request
 * that costs more is always rejected.
 */
export const getCapacity = (rule: {
  readonly algorithm: Algorithm;
  readonly limit: number;
  readonly burst?: number | undefined;
  readonly none?: boolean | undefined;
}): number => (rule.none === true ? 0 : ALGORITHMS[rule.algorithm].getCapacity(rule));

/**
 * Returns the highest limit that owners can count exactly under a rule or a policy. Only a token bucket multiplies
 * its limit by its window.
 */
export const getMaxLimit = ({ algorithm }: { readonly algorithm: Algorithm }, windowMs: number): number =>
  ALGORITHMS[algorithm].refillsEvenly ? Math.floor(LIMIT_TIMES_WINDOW_MAX / windowMs) : LIMIT_MAX;

/** Like `getMaxLimit`, for a limit that replaces the rule's own. A token bucket's burst grows with that limit. */
export const getMaxReplacementLimit = (rule: {
  readonly algorithm: Algorithm;
  readonly window: number;
  readonly limit: number;
  readonly burst: number;
}): number =>
  Math.floor(getMaxLimit(rule, rule.window) * (rule.burst > rule.limit ? rule.limit / rule.burst : 1));

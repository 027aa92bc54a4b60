/** The largest amount that a rule can grant at once. */

import { ALGORITHMS, type Algorithm } from "../algorithms/table.ts";
import type { Calendar } from "../calendar.ts";
import type { DurationMs } from "../time.ts";
import { LIMIT_TIMES_WINDOW_MAX } from "./rule-schema.ts";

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
 * True if limit × window is small enough for owners to compute exactly. Calendar windows need no such
 * multiplication, so any limit is in range.
 */
export const isLimitInRange = (limit: number, window: DurationMs, calendar: Calendar | undefined): boolean =>
  calendar !== undefined || limit * window <= LIMIT_TIMES_WINDOW_MAX;

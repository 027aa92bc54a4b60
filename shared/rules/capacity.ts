/** The largest amount that a rule can grant at once. */
import type { Calendar } from "../calendar.ts";
import type { DurationMs } from "../time.ts";
import type { ALGORITHM_NAMES } from "./algorithm-names.ts";
import { LIMIT_TIMES_WINDOW_MAX } from "./rule-schema.ts";

/** The algorithms an owner can meter with. */
export type Algorithm = (typeof ALGORITHM_NAMES)[number];

/**
 * The largest cost that can ever be granted: a full bucket, or the limit. Requests above it are always
 * denied.
 */
export const capacity = (rule: {
  readonly algorithm: Algorithm;
  readonly limit: number;
  readonly burst?: number | undefined;
  readonly none?: boolean | undefined;
}): number =>
  rule.none === true ? 0 : rule.algorithm === "token-bucket" ? (rule.burst ?? rule.limit) : rule.limit;

/**
 * True if owners can count the limit over this window exactly. Calendar windows need no multiplication, so
 * any limit fits.
 */
export const isCountable = (limit: number, window: DurationMs, calendar: Calendar | undefined): boolean =>
  calendar !== undefined || limit * window <= LIMIT_TIMES_WINDOW_MAX;

/** The highest limits. They have a file of their own, so that the dashboard can use them without the validator. */

/** Counters are exact below 2^53, which is 900 times this. A client's debt can reach 100 times its limit. */
export const LIMIT_MAX = 10_000_000_000_000;
/**
 * For a token bucket, owners compute `2 × limit × window` and `(limit + burst) × window` (in ms) with integers,
 * which are exact below 2^53. The rest is headroom.
 */
export const LIMIT_TIMES_WINDOW_MAX = 2 ** 51;

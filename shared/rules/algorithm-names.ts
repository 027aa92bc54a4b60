/**
 * The rate limiting algorithms that an owner supports. Rules, messages and the table in `owner/algorithms.ts`
 * all use these names.
 */
export const ALGORITHM_NAMES = ["fixed-window", "sliding-window", "token-bucket"] as const;

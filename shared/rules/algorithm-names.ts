/** The algorithms by which an owner can count. Rules, messages and the table in `owner/algorithms.ts` take their names from here. */
export const ALGORITHM_NAMES = ["fixed-window", "sliding-window", "token-bucket"] as const;

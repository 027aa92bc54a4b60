/** Converts costs from code, headers and bodies to the whole numbers that are counted. */
import { LIMIT_MAX } from "./rule-schema.ts";

/**
 * Rounds a cost up. No limit covers more than LIMIT_MAX, so a larger cost is rejected whatever its size. The cap
 * keeps such a cost a safe integer.
 */
export const roundCost = (cost: number): number => Math.min(Math.ceil(cost), LIMIT_MAX + 1);

/** Parses a number such as `25`, `24.5` or `2.5e3`, and rounds it up. Returns NaN for any other text. */
export const parseCostText = (text = ""): number =>
  /^\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text) ? Math.ceil(Number(text)) : Number.NaN;

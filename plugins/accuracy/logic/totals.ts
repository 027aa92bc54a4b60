/** Sums an auditor's results over all windows. */
import type { AccuracyStats } from "./messages.ts";

/** All numbers are in units of cost. `worst` and `bound` belong to the same window of the same key. */
export type AccuracyTotals = Omit<AccuracyStats, "rule" | "demand">;

export const EMPTY_TOTALS: AccuracyTotals = { admitted: 0, over: 0, under: 0, worst: 0, bound: 0 };

/** Returns how far the worst window exceeds its maximum overshoot. */
const getBoundViolation = ({ worst, bound }: AccuracyTotals): number => Math.max(0, worst - bound);

/** Compares first by how far the maximum overshoot is exceeded, then by the overshoot itself. */
const isWorse = (a: AccuracyTotals, b: AccuracyTotals): boolean =>
  (getBoundViolation(a) - getBoundViolation(b) || a.worst - b.worst || a.bound - b.bound) > 0;

/** Adds up two totals and keeps the worse window. */
export function mergeTotals(a: AccuracyTotals, b: AccuracyTotals): AccuracyTotals {
  const { worst, bound } = isWorse(b, a) ? b : a;
  return {
    admitted: a.admitted + b.admitted,
    over: a.over + b.over,
    under: a.under + b.under,
    worst,
    bound,
  };
}

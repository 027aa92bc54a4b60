/**
 * Estimates from the audited clients how many of all clients exceed a limit, with a confidence interval.
 * Pure.
 */
import type { DemandSummary } from "../../../accuracy/logic/messages.ts";

/** For a 95 % confidence interval. */
const Z_SCORE = 1.96;

export interface Estimate {
  /** The number of audited clients whose demand exceeded the limit. */
  readonly over: number;
  /** The estimate for all clients. `least` and `most` are the bounds of its 95 % confidence interval. */
  readonly about: number;
  readonly least: number;
  readonly most: number;
  /**
   * True if the estimate is a lower bound, because the list of peaks may not include every audited client
   * above the limit.
   */
  readonly isAtLeast: boolean;
}

export function estimateOverLimit(
  { peaks, clients, share: fraction }: DemandSummary,
  limit: number,
): Estimate {
  const over = peaks.filter((peak) => peak > limit).length;
  return {
    over,
    about: Math.round(over / fraction),
    least: Math.round(Math.max(over, getPoissonBound(over, -Z_SCORE) / fraction)),
    most: Math.round(getPoissonBound(over + 1, Z_SCORE) / fraction),
    isAtLeast: over === peaks.length && clients > peaks.length,
  };
}

/**
 * Byar's approximation of the confidence limits of a Poisson count. For counts of 1 or more, the error is a
 * few per cent.
 */
const getPoissonBound = (count: number, zScore: number): number =>
  count === 0 ? 0 : count * (1 - 1 / (9 * count) + zScore / (3 * Math.sqrt(count))) ** 3;

/** Summarizes values as p50, p99 and maximum. */
import { percentile } from "../tools/statistics.ts";

export interface Percentiles {
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** Returns nearest-rank percentiles, or zeros for an empty list. */
export const getPercentiles = (values: readonly number[]): Percentiles => ({
  p50: percentile(values, 0.5),
  p99: percentile(values, 0.99),
  max: percentile(values, 1),
});

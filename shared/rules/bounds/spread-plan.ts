/**
 * Detects clients that stay below the threshold because their requests are spread over many isolates. Each
 * unit of cost that an isolate allows locally is sampled with a fixed probability. The client's owner claims it
 * once it has enough samples. The number of isolates does not matter.
 */
import { type DurationMs, durationMs } from "../../time.ts";
import type { Rule } from "../rule.ts";

export interface SpreadPlan {
  /** The number of spread samples after which a client is claimed. */
  readonly reports: number;
  /** The probability that a locally allowed unit of cost is sampled. */
  readonly probability: number;
}

/** The samples must come from this many isolates. A browser reaches fewer, and each reports it at the threshold. */
export const SAMPLES_TO_CLAIM = 3;
/** A client that uses its whole limit produces, on average, this many times the required samples. */
const SAMPLING_MARGIN = 4;
/**
 * The fraction of samples that owners store, to detect a slow client. A stored sample costs twenty times as much as one
 * that stays in memory, which is enough to detect a burst.
 */
export const STORED_FRACTION: number = 1 / 6;

/** Any other sample counts for one window, but no longer than an idle owner stays in memory. */
export const BRIEF_SAMPLE_MAX: DurationMs = durationMs(10_000);

/**
 * Whether an owner stores samples that come from only one isolate, as those of one-time visitors do. In a short window it
 * need not: a client over its limit is sampled at two isolates before the owner leaves memory.
 */
export function storesLoneSamples(limit: number, threshold: number, windowMs: DurationMs): boolean {
  const periods = windowMs / BRIEF_SAMPLE_MAX;
  return 2 * periods > SAMPLING_MARGIN * SAMPLES_TO_CLAIM || periods * (threshold - 1) > limit;
}

/**
 * Returns the sampling parameters for a rule, or `undefined` if spread detection is off or the threshold is
 * 1.
 */
export function getSpreadPlan({
  spread,
  limit,
  threshold,
}: Pick<Rule, "spread" | "limit" | "threshold">): SpreadPlan | undefined {
  // An automatic threshold never rises above its initial value, so a threshold of 1 leaves nothing to detect.
  if (spread === "off" || threshold <= 1) {
    return undefined;
  }
  return {
    reports: SAMPLES_TO_CLAIM,
    probability: Math.min(1, (SAMPLING_MARGIN * SAMPLES_TO_CLAIM) / limit),
  };
}

/**
 * Returns the probability that a client is still undetected after isolates have allowed this much cost
 * locally.
 */
export function getMissProbability({ reports, probability }: SpreadPlan, admitted: number): number {
  if (probability >= 1) {
    return admitted < reports ? 1 : 0;
  }
  const odds = probability / (1 - probability);
  let term = (1 - probability) ** admitted;
  let sum = 0;
  for (let sampleCount = 0; sampleCount < reports; sampleCount++) {
    sum += term;
    term *= ((admitted - sampleCount) / (sampleCount + 1)) * odds;
  }
  return sum;
}

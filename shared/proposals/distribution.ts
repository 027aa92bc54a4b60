/**
 * The distribution of clients' peak request counts in one window, and the limit that follows from it.
 *
 * A limit starts at a minimum and climbs a ladder of round numbers. A client supports a step up if its peak,
 * times a headroom factor, exceeds the limit below that step. Each step needs another 5 % of all clients:
 *
 *    limit                     30 ──▶ 40 ──▶ 50 ──▶ 60 ──▶ 80 ──▶ 100 ──▶ …
 *    peak above (headroom 10)      3      4      5      6      8
 *    supporters, more than        5 %   10 %   15 %   20 %   25 %
 *
 * Adding 5 % of clients therefore moves a limit by at most one step, whatever they send. A percentile would
 * not guarantee that: it jumps if the added clients all join a small request group.
 */

/** The share of the clients that may be abusers without having been recognized. */
const MISJUDGED_SHARE = 0.05;
/** The busiest people on real sites reach about ten times the peak of an ordinary busy visitor. */
export const USUAL_HEADROOM = 10;
/** Admin consoles and single-page applications send up to this many page requests or POSTs in one burst. */
export const APP_PEAK = 200;
/** Fewer clients are a poor predictor of future clients. */
export const POPULATION_MIN = 20;
const SMALL_POPULATION_STEPS_MAX = 4;
const EXAMPLES_PER_PEAK = 5;
const ROUND_LIMITS = [10, 15, 20, 30, 40, 50, 60, 80];

const getLimitAtStep = (step: number): number =>
  (ROUND_LIMITS[step % ROUND_LIMITS.length] as number) * 10 ** Math.floor(step / ROUND_LIMITS.length);

/** Rounds up to one of 10, 15, 20, 30, 40, 50, 60, 80, 100, 150, …, and then goes further steps up. */
export function roundLimit(needed: number, furtherSteps = 0): number {
  let step = 0;
  while (getLimitAtStep(step) < needed) {
    step += 1;
  }
  return getLimitAtStep(step + furtherSteps);
}

/**
 * Raises a limit that rests on too few clients, which cannot show how busy the next one will be. The lowest limit
 * rises by one step for every missing client, to about three times its value. Only the number of clients
 * matters here, so no client's traffic sets the result.
 *
 * @param appPeak if it is higher, the limit rises up to this instead
 */
export function raiseForSmallPopulation(
  derived: DerivedLimit,
  population: number,
  min: number,
  appPeak = 0,
): DerivedLimit {
  const max = Math.max(appPeak, roundLimit(min, SMALL_POPULATION_STEPS_MAX));
  const limit = Math.min(max, roundLimit(min, Math.ceil(Math.max(0, POPULATION_MIN - population))));
  return limit > derived.limit ? { limit } : derived;
}

export interface LimitPolicy {
  /** The lowest limit: what a person may need, even if no client in the log did. */
  readonly min: number;
  /** The factor by which a limit should exceed its supporters' peaks. */
  readonly headroom: number;
}

/** The clients that support a limit: `clients` out of `population` reached at least `peak`. */
export interface LimitBasis {
  readonly clients: number;
  readonly population: number;
  readonly peak: number;
}

export interface DerivedLimit {
  readonly limit: number;
  /** Absent for the lowest limit. */
  readonly basis?: LimitBasis;
}

export interface PeakCount {
  readonly peak: number;
  /** The number of clients with this peak. */
  clients: number;
}

export interface PeakBucket<Client> extends PeakCount {
  readonly examples: Client[];
}

export class PeakDistribution<Client> {
  readonly #buckets = new Map<number, PeakBucket<Client>>();

  /** @param weight the number of clients that this one stands for in a sample */
  add(peak: number, weight: number, describe: () => Client): void {
    let bucket = this.#buckets.get(peak);
    if (bucket === undefined) {
      bucket = { peak, clients: 0, examples: [] };
      this.#buckets.set(peak, bucket);
    }
    bucket.clients += weight;
    if (bucket.examples.length < EXAMPLES_PER_PEAK) {
      bucket.examples.push(describe());
    }
  }

  /** The buckets, with the highest peak first. */
  get buckets(): readonly PeakBucket<Client>[] {
    return [...this.#buckets.values()].sort((a, b) => b.peak - a.peak);
  }
}

export const countClients = (buckets: readonly PeakCount[]): number =>
  buckets.reduce((sum, { clients }) => sum + clients, 0);

/**
 * @param buckets the clients of one request group, with the highest peak first
 * @param population the number of clients in all request groups together
 */
export function deriveLimit(
  buckets: readonly PeakCount[],
  population: number,
  { min, headroom }: LimitPolicy,
): DerivedLimit {
  // Even in a tiny log, one client is not enough for a step.
  const clientsPerStep = Math.max(1, MISJUDGED_SHARE * population);
  let derived: DerivedLimit = { limit: roundLimit(min) };
  for (let steps = 1; ; steps++) {
    const supporters = buckets.filter(({ peak }) => headroom * peak > derived.limit);
    const clients = countClients(supporters);
    if (clients <= steps * clientsPerStep) {
      return derived;
    }
    derived = {
      limit: roundLimit(min, steps),
      basis: { clients, population, peak: supporters.at(-1)?.peak ?? 0 },
    };
  }
}

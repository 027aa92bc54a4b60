/**
 * How fast a client sends to this isolate. A lease costs one call more than a direct decision, because it has to be
 * returned, and the client loses it if the isolate is evicted. The isolate therefore asks for a lease only if the pace
 * says that it will be used, and only for as much as the client soon needs.
 */
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";

/** A client gets a lease from this many recent requests on, or from half as many within FAST_HORIZON. */
export const LEASE_AFTER = 8;

/** That number doubles with each lease that did not pay, up to this multiple. */
const BACKOFF_MAX = 8;

/** A lease has paid for its return once it has covered this many requests. */
const BREAK_EVEN = 2;

/** The size of a slow client's lease, in units of cost. */
export const SLOW_LEASE = 32;

/** A fast client's lease covers FAST_LEASE_FACTOR times what it sends in FAST_HORIZON. */
const FAST_HORIZON: DurationMs = durationMs(15_000);
const FAST_LEASE_FACTOR = 3;

export class Pace {
  readonly #horizonMs: DurationMs;
  /** The requests and their cost. Both decay exponentially over the horizon. */
  #requests = 0;
  #cost = 0;
  /** The cost, decaying over FAST_HORIZON. */
  #fastCost = 0;
  #at: EpochMs = NEVER;
  readonly #leaseAfter: number;
  #backoff = 1;
  /** The requests since the isolate asked for a lease, without those that were waiting; `undefined` without a lease. */
  #covered: number | undefined;

  /** @param horizonMs about how long a lease can be used */
  constructor(horizonMs: DurationMs, leaseAfter: number = LEASE_AFTER) {
    this.#leaseAfter = leaseAfter;
    this.#horizonMs = horizonMs;
  }

  #decay(now: EpochMs): void {
    const gapMs = Math.max(0, between(this.#at, now));
    const factor = Math.exp(-gapMs / this.#horizonMs);
    this.#requests *= factor;
    this.#cost *= factor;
    this.#fastCost *= Math.exp(-gapMs / FAST_HORIZON);
    this.#at = now;
  }

  /** Records an allowed request. */
  record(cost: number, now: EpochMs): void {
    this.#decay(now);
    this.#requests += 1;
    this.#cost += cost;
    this.#fastCost += cost;
    if (this.#covered !== undefined) {
      this.#covered += 1;
    }
  }

  /** Estimates the client's recent requests per second. */
  getPerSecond(now: EpochMs): number {
    this.#decay(now);
    return this.#cost > 0 ? (1_000 * this.#fastCost * (this.#requests / this.#cost)) / FAST_HORIZON : 0;
  }

  /**
   * Returns the size of the lease to ask for, or 0 for none.
   * @param waiting the costs of the requests that wait for this call
   * @param isKnownFast true if other evidence than the pace shows that a lease pays
   */
  chooseLease(waiting: readonly number[], isKnownFast: boolean, now: EpochMs): number {
    this.#decay(now);
    const requests = this.#requests + waiting.length;
    const waitingCost = waiting.reduce((sum, cost) => sum + cost, 0);
    const meanCost = requests > 0 ? (this.#cost + waitingCost) / requests : 0;
    const fastCost = this.#fastCost + waitingCost;
    // The request that causes this call says nothing about the pace, because every call has one.
    const size = Math.max(SLOW_LEASE, FAST_LEASE_FACTOR * (fastCost - meanCost));
    const usefulSize = 2 * BREAK_EVEN * meanCost;
    const needed = this.#backoff * this.#leaseAfter;
    // Requests that arrive together have already decayed a little, so anything above the next lower number is enough.
    const isSteady = requests > needed - 1 || (this.#covered ?? 0) >= 2 * BREAK_EVEN;
    const isBurst = fastCost > Math.max(1, needed / 2 - 1) * meanCost;
    const pays = isKnownFast || this.#leaseAfter === 0 || ((isSteady || isBurst) && size >= usefulSize);
    if (!pays) {
      return 0;
    }
    this.#covered ??= -waiting.length;
    return Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(Math.max(size, usefulSize)));
  }

  /** Called when the isolate gives up its lease. */
  onReturn(): void {
    if (this.#covered === undefined) {
      return;
    }
    const next = this.#covered < BREAK_EVEN ? 2 * this.#backoff : this.#backoff / 2;
    this.#backoff = Math.min(BACKOFF_MAX, Math.max(1, next));
    this.#covered = undefined;
  }
}

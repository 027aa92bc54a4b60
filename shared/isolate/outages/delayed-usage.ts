/**
 * Requests that have waited in vain for their owner are all allowed at the deadline, and enter the isolate's counter
 * together. In a short window, that would look like a burst and get the next requests rejected. For those, the local
 * fallback therefore counts each delayed request from its arrival.
 */
import { RecentSpending } from "../../spending.ts";
import type { DurationMs, EpochMs } from "../../time.ts";

const ENTRIES_MAX = 32;

export class DelayedUsage {
  readonly #byDecision: RecentSpending;
  readonly #byArrival: RecentSpending;

  constructor(window: DurationMs) {
    this.#byDecision = new RecentSpending(window, ENTRIES_MAX);
    this.#byArrival = new RecentSpending(window, ENTRIES_MAX);
  }

  add(cost: number, arrivedAt: EpochMs, now: EpochMs): void {
    this.#byDecision.add(cost, now);
    this.#byArrival.add(cost, arrivedAt);
  }

  /** Returns the cost that is still in the isolate's counter, although it arrived more than a window ago. */
  getExpired(now: EpochMs): number {
    return Math.max(0, this.#byDecision.used(now) - this.#byArrival.used(now));
  }
}

/** Measures the load on an owner Durable Object, in lease requests per second over all its accounts. */

import type { EpochMs } from "../time.ts";

/**
 * Above this many lease requests per second, an owner grants larger leases. A Durable Object that writes to
 * storage handles 200 to 500 requests per second.
 */
export const HIGH_LOAD_PER_SECOND = 150;

const SECOND_MS = 1_000;

export class OwnerLoad {
  #second = -1;
  #count = 0;
  /** The count of the previous second. */
  #previousCount = 0;

  /** Counts this many lease requests. */
  record(requests: number, now: EpochMs): void {
    this.#advanceTo(now);
    this.#count += requests;
  }

  /**
   * Whether the load is so high that isolates should send fewer lease requests. The rate is a sliding window
   * estimate: the current second plus a weighted share of the previous one.
   */
  isHigh(now: EpochMs): boolean {
    this.#advanceTo(now);
    const previousWeight = 1 - (now % SECOND_MS) / SECOND_MS;
    return this.#previousCount * previousWeight + this.#count > HIGH_LOAD_PER_SECOND;
  }

  /** Only moves forward, so a clock that is set back has no effect. */
  #advanceTo(now: EpochMs): void {
    const second = Math.floor(now / SECOND_MS);
    if (second <= this.#second) {
      return;
    }
    this.#previousCount = second === this.#second + 1 ? this.#count : 0;
    this.#count = 0;
    this.#second = second;
  }
}

/**
 * Limits the total number of waiting requests in one isolate. Each client also has its own cap. This limit
 * keeps many clients together from filling the isolate's memory while owners do not reply.
 *
 * A client may add a request while it has fewer waiting requests than there are free slots (the dynamic
 * thresholds of Choudhury and Hahne, 1998). Busy clients therefore leave capacity for a client that has no
 * waiting requests.
 */

import { type EpochMs, NEVER } from "../../time.ts";
import type { Waiter } from "./waiter-queue.ts";

/**
 * The maximum number of waiting requests in one isolate, across all keys. Any further request is deferred
 * (`backlog.ts`) under an exact or fail-closed rule, and otherwise decided by `on_failure`. A waiting request takes
 * 5 KB of heap (measured in workerd with 4,000 requests), so the total is 41 MB in addition to the table and the records.
 */
export const WAITERS_MAX_ALL = 8_192;

/**
 * The list of waiters is pruned when it has doubled since the last pruning and has at least this length,
 * about 10 KB.
 */
export const WAITERS_PRUNE_MIN = 64;

export class WaiterLimit {
  /**
   * All waiting requests, and some that have finished. Requests do not remove themselves, because one whose
   * context has ended could not.
   */
  #waiters: Waiter[] = [];
  #pruneAtLength = WAITERS_PRUNE_MIN;
  #prunedAt: EpochMs = NEVER;

  /** Returns true if a client that already has `clientWaiters` waiting requests may add another. */
  canAdd(clientWaiters: number, now: EpochMs): boolean {
    if (clientWaiters < WAITERS_MAX_ALL - this.#waiters.length) {
      return true;
    }
    // Prune at most once per millisecond, so that a full list does not cost every request a scan.
    if (now === this.#prunedAt) {
      return false;
    }
    this.#prune(now);
    return clientWaiters < WAITERS_MAX_ALL - this.#waiters.length;
  }

  add(waiter: Waiter, now: EpochMs): void {
    this.#waiters.push(waiter);
    if (this.#waiters.length >= this.#pruneAtLength) {
      this.#prune(now);
    }
  }

  #prune(now: EpochMs): void {
    this.#waiters = this.#waiters.filter(({ state, expiresAt }) => state === "waiting" && now < expiresAt);
    this.#prunedAt = now;
    this.#pruneAtLength = Math.max(WAITERS_PRUNE_MIN, 2 * this.#waiters.length);
  }
}

/**
 * Batches one isolate's lease requests to an owner that several clients share. One call is in flight at a
 * time, and requests that arrive in the meantime go in the next, so a flood of clients causes only a few
 * calls. If the context of a call ends, the next sender takes over after BATCH_WAIT_MAX.
 *
 * A lease request that has timed out is not sent. Each client has one lease request in flight, so the queue
 * never holds more items than there are clients, however long calls hang.
 */
import { after, between, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import { type AttemptOutcome, CONTEXT_MAX, type SentLeaseRequest } from "./sender.ts";

/** The maximum number of lease requests in one call to a shared owner. Each takes about 300 bytes. */
export const BATCH_MAX = 256;

/**
 * The longest time that an item waits for the previous call. Waiting for it to finish would take two round
 * trips, and many deadlines are shorter than that.
 */
export const BATCH_WAIT_MAX: DurationMs = durationMs(100);

/** A lease request in a batch, and the callback for its outcome. */
export interface LeaseBatchItem {
  readonly call: SentLeaseRequest;
  readonly deliver: (outcome: AttemptOutcome) => void;
}

/** The items of one call. `ticket` is the call's sequence number. */
export interface LeaseBatch {
  readonly items: readonly LeaseBatchItem[];
  readonly ticket: number;
}

export class LeaseBatcher {
  #queue: LeaseBatchItem[] = [];
  #busyUntil: EpochMs = NEVER;
  #ticket = 0;

  /**
   * Queues an item. If it is still queued at the returned time, the caller has to send a batch itself, using
   * `takeBatch`.
   */
  enqueue(item: LeaseBatchItem, now: EpochMs): EpochMs {
    this.#queue.push(item);
    return later(now, this.#busyUntil);
  }

  has(item: LeaseBatchItem): boolean {
    return this.#queue.includes(item);
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /**
   * Returns the next batch for the calling context to send, or `undefined` if that context should stop.
   * @param since when the context started sending. It stops after CONTEXT_MAX, and the next sender continues.
   * @param previousTicket the ticket of the context's previous call. The context stops if another call has
   *   been made since.
   */
  takeBatch(since: EpochMs, now: EpochMs, previousTicket: number = this.#ticket): LeaseBatch | undefined {
    if (previousTicket !== this.#ticket) {
      return undefined;
    }
    const expired = this.#queue.filter(({ call }) => call.giveUpAt <= now);
    if (expired.length > 0) {
      this.#queue = this.#queue.filter(({ call }) => call.giveUpAt > now);
    }
    for (const { deliver } of expired) {
      deliver({ kind: "failed" });
    }
    if (this.isEmpty || between(since, now) >= CONTEXT_MAX) {
      this.#busyUntil = NEVER;
      return undefined;
    }
    this.#ticket += 1;
    this.#busyUntil = after(now, BATCH_WAIT_MAX);
    return { items: this.#queue.splice(0, BATCH_MAX), ticket: this.#ticket };
  }
}

/**
 * Returns the decisions of one connection in the order of its messages. The messages may come from different
 * requests, and a request that is cancelled never finishes its decision. Each message therefore has an expiry
 * time, after which later ones no longer wait for it.
 */
import { withTimeout } from "../../platform/timer.ts";
import { between, type EpochMs, epochMs } from "../../shared/time.ts";

/**
 * In a longer queue a message relies on the timer of its decided predecessor, or on the next message. A timer
 * for each message would let a flood reach the platform's limit on timers.
 */
const TIMERS_MAX = 256;

export interface PendingMessage {
  /** The decision takes no longer than this, unless its request was cancelled. */
  expiresAt: EpochMs;
}

interface QueuedMessage {
  readonly message: PendingMessage;
  readonly release: () => void;
  isDecided: boolean;
  isReleased: boolean;
}

export class MessageOrder {
  readonly #queue: QueuedMessage[] = [];

  /** Settles like `decision`, once all earlier messages are decided or have expired. */
  add<T>(message: PendingMessage, decision: Promise<T>): Promise<T> {
    const previous = this.#queue.at(-1);
    const { promise: released, resolve: release } = Promise.withResolvers<void>();
    const entry: QueuedMessage = { message, release, isDecided: false, isReleased: false };
    this.#queue.push(entry);
    const finish = (): void => {
      entry.isDecided = true;
      this.#releaseReady();
      if (this.#queue.length <= TIMERS_MAX || previous?.isDecided === false) {
        void this.#watchExpiry(entry, released);
      }
    };
    decision.then(finish, finish);
    return released.then(() => decision);
  }

  #releaseReady(): void {
    const now = Date.now();
    const waiting = this.#queue.findIndex(({ isDecided, message }) => !isDecided && message.expiresAt > now);
    for (const entry of this.#queue.splice(0, waiting < 0 ? this.#queue.length : waiting)) {
      entry.isReleased = true;
      entry.release();
    }
  }

  async #watchExpiry(entry: QueuedMessage, released: Promise<void>): Promise<void> {
    for (let [first] = this.#queue; first !== undefined && !entry.isReleased; [first] = this.#queue) {
      await withTimeout(released, between(epochMs(Date.now()), first.message.expiresAt));
      this.#releaseReady();
    }
  }
}

/**
 * One event in a Worker, such as a request. It ends once it has responded and its `waitUntil` work is done, or else
 * 30 s after its response. Then its timers stop, its sockets close, and no reply reaches it.
 */
import type { Actor, Clock, Task } from "../../../simulation/virtual-platform/clock.ts";
import type { Place } from "../../../simulation/virtual-platform/places.ts";

const WAIT_UNTIL_MAX_MS = 30_000;

export class Invocation implements Actor {
  readonly place: Place;
  readonly parent: Actor;
  hasEnded = false;
  /** The calls to Durable Objects so far. */
  calls = 0;
  readonly #clock: Clock;
  readonly #listeners: (() => void)[] = [];
  #pendingWork = 0;
  #cancellation: Task | undefined;

  constructor(isolate: Actor, clock: Clock) {
    this.place = isolate.place;
    this.parent = isolate;
    this.#clock = clock;
  }

  get hasResponded(): boolean {
    return this.#cancellation !== undefined;
  }

  get hasPendingWork(): boolean {
    return this.#pendingWork > 0;
  }

  waitUntil(work: Promise<unknown>): void {
    this.#pendingWork += 1;
    void work.then(() => {
      this.#pendingWork -= 1;
      this.#endIfIdle();
    });
  }

  onEnd(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** The response is complete, or the client has disconnected. */
  finishResponse(): void {
    this.#cancellation ??= this.#clock.at(this.#clock.now + WAIT_UNTIL_MAX_MS, this, () => this.end());
    this.#endIfIdle();
  }

  end(): void {
    this.hasEnded = true;
    for (const listener of this.#listeners.splice(0)) {
      listener();
    }
  }

  /** Waits for the promise callbacks that are due, because they may add work. */
  #endIfIdle(): void {
    if (!this.hasResponded || this.hasPendingWork) {
      return;
    }
    this.#clock.at(this.#clock.now, this, () => this.hasPendingWork || this.end());
  }
}

/**
 * The clock and the timers of one request, or of one Durable Object, as Cloudflare runs them:
 *
 * - The clock stands still while code runs. It moves with I/O, but never past the earliest pending timer.
 * - A timer's delay is truncated to whole milliseconds. Inside its callback the clock shows exactly the scheduled time.
 * - Only the earliest timer is armed, so a chain of timers without delay starves all others.
 */
import { counters, reportViolation } from "./report.ts";

/** The runtime's own functions, taken before they are replaced. */
export const native = {
  now: Date.now,
  setTimeout: setTimeout.bind(globalThis),
  clearTimeout: clearTimeout.bind(globalThis),
};

/** A chain of this many timers that leaves the clock unchanged is a busy loop. */
const SPIN_LENGTH = 100;

/** workerd refuses more pending timers in one context. */
const PENDING_MAX = 10_000;

export interface Timer {
  readonly at: number;
  readonly callback: () => void;
  /** The number of timers that led to this one without moving the clock. */
  readonly chainLength: number;
}

export class Clock {
  #now = native.now();
  /** The native timer that ends the current turn. While there is one, the clock stands still. */
  #turnEnd: number | undefined;
  /** Ordered by time, and then by creation. */
  readonly #timers: Timer[] = [];
  #armed: number | undefined;
  #chainLength = 0;

  now(): number {
    // Code that runs after the end of a turn was started by I/O.
    if (this.#turnEnd === undefined) {
      this.sync();
    }
    return this.#now;
  }

  /** Moves the clock, because I/O has completed. */
  sync(): void {
    this.#beginTurn(Math.min(native.now(), this.#timers[0]?.at ?? Number.POSITIVE_INFINITY));
  }

  /** JavaScript cannot see the end of a turn directly, but a native timer never fires within one. */
  #beginTurn(time: number): void {
    if (time > this.#now) {
      this.#now = time;
      this.#chainLength = 0;
    }
    this.#turnEnd ??= native.setTimeout(() => {
      this.#turnEnd = undefined;
    }, 0);
  }

  /** A timer that continues a busy loop is reported and never fires, as if the request had reached its CPU limit. */
  schedule(callback: () => void, delayMs: unknown): Timer {
    if (this.#timers.length >= PENDING_MAX) {
      throw new DOMException(
        "You have exceeded the number of active timeouts you may set.",
        "QuotaExceededError",
      );
    }
    const wholeMs = Math.max(0, Math.trunc(Number(delayMs)) || 0);
    const at = this.now() + wholeMs;
    const timer = { at, callback, chainLength: wholeMs === 0 ? this.#chainLength + 1 : 0 };
    if (timer.chainLength > SPIN_LENGTH) {
      const callers = new Error().stack?.split("\n").slice(3, 8).join("");
      reportViolation(
        "busy-loop",
        `${SPIN_LENGTH} timers in a row did not move the clock, with a delay of ${delayMs} ms:${callers}`,
      );
      return timer;
    }
    const index = this.#timers.findLastIndex((other) => other.at <= at) + 1;
    this.#timers.splice(index, 0, timer);
    if (index === 0) {
      this.#arm();
    }
    return timer;
  }

  cancel(timer: Timer): void {
    const index = this.#timers.indexOf(timer);
    if (index >= 0) {
      this.#timers.splice(index, 1);
    }
    if (index === 0) {
      this.#arm();
    }
  }

  #arm(): void {
    native.clearTimeout(this.#armed ?? null);
    const [first] = this.#timers;
    this.#armed = first && native.setTimeout(() => this.#fire(), first.at - native.now());
  }

  #fire(): void {
    const timer = this.#timers.shift();
    this.#arm();
    if (timer === undefined) {
      return;
    }
    this.#beginTurn(timer.at);
    this.#chainLength = timer.chainLength;
    counters.timers += 1;
    timer.callback();
  }
}

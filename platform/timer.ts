/**
 * Timers of the Worker and the objects. Cloudflare truncates a timer's delay to whole milliseconds, and
 * inside the callback `Date.now()` is exactly the scheduled time. A loop that waits for the last 0.4 ms
 * before a deadline would therefore never end. So every delay is rounded up, and `sleep` and `withTimeout`
 * wait at least 1 ms: a loop around them always moves the clock.
 */
import { getTestHooks } from "./test-hooks.ts";

type Timer = ReturnType<typeof setTimeout>;

/**
 * Never fires before `ms` have elapsed. Warning: a delay of 0 does not move the clock, so a loop has to use
 * `sleep`.
 */
export const startTimer = (callback: () => void, ms: number): Timer =>
  (getTestHooks()?.startTimer ?? setTimeout)(callback, ms > 0 ? Math.ceil(ms) : 0) as Timer;

export const stopTimer = (timer: Timer): void => (getTestHooks()?.stopTimer ?? clearTimeout)(timer);

interface Wait {
  /** The group's `elapsedMs` at which the wait ends. */
  readonly dueMs: number;
  readonly resolve: (timedOut: undefined) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A batch's groups stay open long enough for a loop to get from one wait to its next. Otherwise the loops drift apart
 * until each has its own timer.
 */
const BATCH_MICROTASKS = 16;

/**
 * The waits that can join a group each time that it opens.
 *
 * The runtime delivers replies between two timers. If one timer woke a whole batch on a busy machine, all calls would
 * miss their deadline although their replies had arrived.
 */
const JOINS_MAX = 32;

/** The group that new waits join. Its timer is not set yet. */
let openGroup: WaitGroup | undefined;

/**
 * Waits that share one timer. Timers are expensive, and the runtime allows an invocation 10,000, including those of the
 * application.
 *
 * A timer ends with its invocation, so all waits of a group must belong to the same one. No other invocation runs while
 * microtasks are pending. A group is therefore open for a few microtasks: at first, and whenever its timer fires.
 */
class WaitGroup {
  elapsedMs = 0;
  readonly #waits = new Set<Wait>();
  #timer: Timer | undefined;
  #timerSetAt = 0;
  #joined = 0;
  /**
   * True if the previous group was full. This group then also opens when a promise settles. Otherwise each failed call
   * would get new timers for its retry.
   */
  #isInBatch = false;

  add(wait: Wait): void {
    this.#waits.add(wait);
    // Every wait does this, because the runtime discards the microtasks of an invocation that it terminates.
    void this.#open();
    this.#joined += 1;
    if (this.#joined < JOINS_MAX) {
      return;
    }
    const next = new WaitGroup();
    next.#isInBatch = true;
    void next.#open();
  }

  remove(wait: Wait): void {
    if (!this.#waits.delete(wait) || this.#timer === undefined) {
      return;
    }
    if (this.#isInBatch || this.#waits.size === 0) {
      stopTimer(this.#timer);
    }
    if (this.#isInBatch) {
      this.#reopen(0);
    }
  }

  async #open(): Promise<void> {
    openGroup = this;
    for (let turns = this.#isInBatch ? BATCH_MICROTASKS : 1; turns > 0; turns -= 1) {
      await undefined;
    }
    if (openGroup === this) {
      openGroup = undefined;
    }
    if (this.#timer === undefined && this.#waits.size > 0) {
      this.#setTimer();
    }
  }

  /** Called when the timer has ended. It may be late, and a test may have stopped the clock. */
  #reopen(minElapsedMs: number): void {
    this.#timer = undefined;
    this.#joined = 0;
    this.elapsedMs += Math.max(minElapsedMs, Math.floor(Date.now() - this.#timerSetAt));
    void this.#open();
  }

  #setTimer(): void {
    const waits = this.#waits;
    let delayMs = Number.POSITIVE_INFINITY;
    for (const { dueMs } of waits) {
      delayMs = Math.min(delayMs, Math.max(0, dueMs - this.elapsedMs));
    }
    this.#timerSetAt = Date.now();
    try {
      this.#timer = startTimer(() => {
        this.#reopen(delayMs);
        for (const wait of waits) {
          if (wait.dueMs <= this.elapsedMs && waits.delete(wait)) {
            wait.resolve(undefined);
          }
        }
      }, delayMs);
    } catch (error) {
      for (const { reject } of waits) {
        reject(error);
      }
      waits.clear();
    }
  }
}

/** `undefined` once timers are known to work. */
let areTimersRefused: (() => boolean) | undefined;

/** Waits have no timeout until `isRefused` first returns false. The runtime refuses timers during startup. */
export function skipTimeoutsWhile(isRefused: () => boolean): void {
  areTimersRefused = isRefused;
}

export const sleep = (ms: number): Promise<void> => withTimeout(new Promise<void>(() => {}), ms);

/** Waits for a promise for at most `ms`. Returns `undefined` on timeout. No timer is left running. */
export function withTimeout<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
  if (areTimersRefused?.()) {
    return Promise.resolve(promise);
  }
  areTimersRefused = undefined;
  const group = openGroup ?? new WaitGroup();
  return new Promise((resolve, reject) => {
    const wait = { dueMs: group.elapsedMs + (ms > 1 ? Math.ceil(ms) : 1), resolve, reject };
    Promise.resolve(promise).then(
      (value) => {
        resolve(value);
        group.remove(wait);
      },
      (error) => {
        reject(error);
        group.remove(wait);
      },
    );
    group.add(wait);
  });
}

/** The limiter's timers in a test. They run in real time, even under fake timers, and can also be fired early. */
import { clearRealTimeout, isWorkerd, pause, readRealClock, setRealTimeout } from "./native.ts";

/**
 * In workerd only the request that set a timer may run its callback, so each timer checks this often whether it is due.
 */
const POLL_MS = 5;

/** A timer that has not fired after this many polls belongs to a request that has ended. */
const POLLS_MAX = 4;

/** The longest delay that `setTimeout` supports. */
const DELAY_MAX_MS = 2 ** 31 - 1;

interface TestTimer {
  readonly callback: () => void;
  readonly dueAt: number;
  /** The same time as `Date` would show it, which a test may fake. */
  readonly dueDate: number;
  handle?: ReturnType<typeof setTimeout>;
  /** Set once `fireDue` has given up waiting for it. */
  isOverdue?: true;
}

export class Timers {
  readonly #pending = new Set<TestTimer>();
  /**
   * workerd logs an error if it collects a promise that is still awaited. A timer's callback keeps its promise alive.
   */
  readonly #abandoned: TestTimer[] = [];
  #skippedMs = 0;

  get #now(): number {
    return readRealClock() + this.#skippedMs;
  }

  start(callback: () => void, ms: number): TestTimer {
    const timer = { callback, dueAt: this.#now + ms, dueDate: Date.now() + ms };
    this.#pending.add(timer);
    this.#schedule(timer);
    return timer;
  }

  stop(timer: TestTimer): void {
    // A timer in workerd stops at its next poll, because it may belong to another request.
    if (this.#pending.delete(timer) && !isWorkerd) {
      clearRealTimeout(timer.handle ?? null);
    }
  }

  stopAll(): void {
    if (isWorkerd) {
      this.#abandoned.push(...this.#pending);
    }
    for (const timer of this.#pending) {
      this.stop(timer);
    }
  }

  /** The time until the next timer is due, or `Infinity` if there is none. */
  get nextDelayMs(): number {
    const times = [...this.#pending].flatMap(({ dueAt, isOverdue }) => (isOverdue ? [] : dueAt));
    return Math.max(0, Math.min(...times) - this.#now);
  }

  /** The time until all timers are due, or `undefined` if there are none. */
  get lastDelayMs(): number | undefined {
    const delays = [...this.#pending].flatMap(({ dueAt, dueDate, isOverdue }) =>
      isOverdue ? [] : [0, dueAt - this.#now, dueDate - Date.now()],
    );
    return delays.length === 0 ? undefined : Math.max(...delays);
  }

  skip(ms: number): void {
    this.#skippedMs += ms;
    if (isWorkerd) {
      return;
    }
    for (const timer of this.#pending) {
      clearRealTimeout(timer.handle ?? null);
      this.#schedule(timer);
    }
  }

  /** Fires the timers that are due. */
  async fireDue(): Promise<void> {
    const due = [...this.#pending].filter(({ dueAt, isOverdue }) => !isOverdue && dueAt <= this.#now);
    if (isWorkerd) {
      for (
        let waitedMs = 0;
        waitedMs < POLLS_MAX * POLL_MS && due.some((one) => this.#pending.has(one));
        waitedMs += 1
      ) {
        await pause(1);
      }
    } else {
      for (const timer of due) {
        this.#poll(timer);
      }
    }
    for (const timer of due) {
      timer.isOverdue = true;
    }
  }

  #schedule(timer: TestTimer): void {
    const delayMs = Math.min(timer.dueAt - this.#now, isWorkerd ? POLL_MS : DELAY_MAX_MS);
    timer.handle = setRealTimeout(() => this.#poll(timer), Math.max(0, delayMs));
    // See `keepProcessAlive` in node/namespace.ts.
    if (!isWorkerd) {
      (timer.handle as { unref?(): void }).unref?.();
    }
  }

  #poll(timer: TestTimer): void {
    if (!this.#pending.has(timer)) {
      return;
    }
    if (this.#now < timer.dueAt) {
      this.#schedule(timer);
    } else {
      this.stop(timer);
      timer.callback();
    }
  }
}

/** Advances virtual time while the test waits for something, and stops it at the moment when the wait ends. */

import { DAY } from "../../../simulation/bill/traffic.ts";
import { repeatStep } from "../../../simulation/virtual-platform/clock.ts";
import type { Platform } from "../../../simulation/virtual-platform/platform.ts";

/** Alarms may go on forever, so a wait also counts as hung after this much virtual time. */
const HANG_AFTER_MS = 2 * DAY;
/** This many tasks in a row that neither move the clock nor end a wait are a busy loop. */
const BUSY_LOOP_TASKS = 50_000;

export class Driver {
  readonly #platform: Platform;
  /** For each wait, a function that fails it. */
  readonly #waits = new Set<(reason: string) => void>();
  #hangsAt = 0;
  #tasksWithoutProgress = 0;
  #realWork: Promise<unknown> | undefined;
  #isRunning = false;

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  /** @param expectedMs how long the wait is known to take */
  wait<T>(promise: Promise<T>, description: string, expectedMs = 0): Promise<T> {
    this.#hangsAt = Math.max(this.#hangsAt, this.#platform.clock.now + expectedMs + HANG_AFTER_MS);
    const result = new Promise<T>((resolve, reject) => {
      const fail = (reason: string): void => {
        this.#waits.delete(fail);
        // A test may leave a request open on purpose.
        result.catch(() => {});
        reject(new Error(`${description} hangs: ${reason}`, { cause: this.#platform.errors[0] }));
      };
      this.#waits.add(fail);
      void promise.then(resolve, reject).then(() => {
        this.#waits.delete(fail);
        this.#tasksWithoutProgress = 0;
      });
    });
    if (!this.#isRunning) {
      void this.#run();
    }
    return result;
  }

  /** Stops the clock during work that takes real time. */
  pauseFor<T>(work: Promise<T>): Promise<T> {
    this.#realWork = Promise.allSettled([this.#realWork, work]);
    return work;
  }

  /** Abandons the waits that are still open. */
  stop(): void {
    this.#waits.clear();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waits.size > 0) {
      const realWork = this.#realWork;
      this.#realWork = undefined;
      await realWork;
      await repeatStep(() => {
        const canStep = this.#waits.size > 0 && this.#realWork === undefined;
        if (canStep) {
          this.#step();
        }
        return canStep;
      });
    }
    this.#isRunning = false;
  }

  #step(): void {
    const { clock, onError } = this.#platform;
    const before = clock.now;
    try {
      if (!clock.step(this.#hangsAt)) {
        this.#failAll("nothing ends it within two days of virtual time");
      }
    } catch (error) {
      onError(error);
    }
    this.#tasksWithoutProgress = clock.now === before ? this.#tasksWithoutProgress + 1 : 0;
    if (this.#tasksWithoutProgress > BUSY_LOOP_TASKS) {
      this.#failAll("a busy loop keeps the clock from moving");
    }
  }

  #failAll(reason: string): void {
    for (const fail of this.#waits) {
      fail(reason);
    }
  }
}

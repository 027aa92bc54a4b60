/** When an isolate may report to its hub. `shared/hub/report-budget.ts` explains the budget. */

import { type DurationMs, durationMs } from "../../time.ts";

/** Usage records can take all of an isolate's turns. It still reports this often, because hubs hide it after a minute. */
const TURN_WAIT_MAX: DurationMs = durationMs(55_000);

/** The interval that an isolate assumes after an overloaded hub has refused its connection. */
export const OVERLOAD_REPORT_INTERVAL: DurationMs = durationMs(30_000);

/** One isolate's share of the budget. */
export class ReportTurns {
  #intervalMs: DurationMs = durationMs(0);
  #phase = 0;
  /** The fraction of the interval that has passed since the last turn. It is negative if the isolate has sent ahead. */
  #progress = 0;
  #waitedMs = 0;

  get intervalMs(): DurationMs {
    return this.#intervalMs;
  }

  /** A topic with a schedule of its own shifts it by this much. */
  get offsetMs(): DurationMs {
    return durationMs(Math.floor(this.#phase * this.#intervalMs));
  }

  /** @param jitter in [0, 1) */
  update(intervalMs: DurationMs, jitter: number): void {
    if (this.#intervalMs === 0) {
      [this.#phase, this.#progress, this.#waitedMs] = [jitter, jitter, 0];
    }
    this.#intervalMs = intervalMs;
  }

  /** Lets time pass, and returns true if that has brought a turn. An unused turn is lost. */
  advance(elapsedMs: DurationMs): boolean {
    if (this.#intervalMs === 0) {
      return true;
    }
    this.#progress += elapsedMs / this.#intervalMs;
    this.#waitedMs += elapsedMs;
    if (this.#progress < 1 && this.#waitedMs < Math.max(TURN_WAIT_MAX, this.#intervalMs)) {
      return false;
    }
    if (this.#progress >= 1) {
      this.#progress %= 1;
    }
    this.#waitedMs = 0;
    return true;
  }

  /** Counts messages that could not wait for a turn. They postpone the next one. */
  borrow(messages: number): void {
    this.#progress = Math.max(-1, this.#progress - messages);
  }
}

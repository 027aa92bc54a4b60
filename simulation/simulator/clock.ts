/** A machine's clock in virtual time. It can have an offset, drift, and jump in either direction. */

import type { VirtualScheduler } from "../../cli/traffic/replay/simulation/scheduler.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";

export class Clock {
  /** How far it is ahead, ms. */
  offsetMs = 0;
  /** The drift rate: 0.001 gains 1 ms per second. */
  drift = 0;
  /** The sum of all backward jumps. A wait for a point in time takes that much longer. */
  setBackMs = 0;
  readonly #scheduler: VirtualScheduler;
  readonly #since: number;
  /** The errors that the clock has accumulated: one entry for each jump, and one for each drift that has ended. */
  readonly #errors: { readonly from: number; readonly until: number; readonly ms: number }[] = [];
  /** The time of each jump, with the offset before and after it. */
  readonly steps: { readonly at: number; readonly before: number; readonly since: number }[] = [];

  constructor(scheduler: VirtualScheduler) {
    this.#scheduler = scheduler;
    this.#since = scheduler.now;
  }

  /** Whole milliseconds, as `Date.now()` gives them. */
  now(): EpochMs {
    const { now } = this.#scheduler;
    return epochMs(Math.floor(now + this.offsetMs + this.drift * (now - this.#since)));
  }

  /** How far it is ahead now, ms. */
  get aheadMs(): number {
    return this.offsetMs + this.drift * (this.#scheduler.now - this.#since);
  }

  /** The largest offset that the clock has had, in either direction. */
  get maxErrorMs(): number {
    let max = Math.abs(this.aheadMs);
    for (const { before, since } of this.steps) {
      max = Math.max(max, Math.abs(before), Math.abs(since));
    }
    return max;
  }

  /** Returns the maximum total error of the durations that were measured since `time`. */
  getErrorSince(time: number): number {
    const { now } = this.#scheduler;
    let sum = Math.abs(this.drift) * (now - Math.max(time, this.#since));
    for (const { from, until, ms } of this.#errors) {
      if (until >= time) {
        sum += from < time ? (ms * (until - time)) / (until - from) : ms;
      }
    }
    return sum;
  }

  /** Ends the drift, and keeps the offset that it has caused. */
  stopDrift(): void {
    const { now } = this.#scheduler;
    this.#errors.push({
      from: this.#since,
      until: now,
      ms: Math.abs(this.drift) * (now - this.#since),
    });
    this.offsetMs = this.aheadMs;
    this.drift = 0;
  }

  /** Jumps to the given offset. */
  step(aheadMs: number): void {
    const before = this.aheadMs;
    const stepMs = aheadMs - before;
    this.steps.push({ at: this.#scheduler.now, before, since: aheadMs });
    this.offsetMs += stepMs;
    const { now } = this.#scheduler;
    this.#errors.push({ from: now, until: now, ms: Math.abs(stepMs) });
    if (stepMs < 0) {
      this.setBackMs -= stepMs;
    }
  }
}

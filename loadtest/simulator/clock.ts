/** A machine's own clock in virtual time: off by an offset, running fast or slow, and now and then put right or wrong. */

import type { VirtualScheduler } from "../../cli/replay/scheduler.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";

export class Clock {
  /** How far it is ahead, ms. */
  offsetMs = 0;
  /** How much it gains: 0.001 is 1 ms each second. */
  drift = 0;
  /** How far it was put back so far, all in all, ms: who waits for a time waits so much longer. */
  putBackMs = 0;
  readonly #agenda: VirtualScheduler;
  readonly #since: number;
  /** How far it was put back or forward, and when. What a drift came to is one such step, when that ends. */
  readonly #strays: { readonly from: number; readonly until: number; readonly ms: number }[] = [];
  /** When it was put back or forward, and how far it was ahead before and then. */
  readonly steps: { readonly at: number; readonly before: number; readonly since: number }[] = [];

  constructor(agenda: VirtualScheduler) {
    this.#agenda = agenda;
    this.#since = agenda.now;
  }

  /** Whole milliseconds, as `Date.now()` gives them. */
  now(): EpochMs {
    const { now } = this.#agenda;
    return epochMs(Math.floor(now + this.offsetMs + this.drift * (now - this.#since)));
  }

  /** How far it is ahead now, ms. */
  get aheadMs(): number {
    return this.offsetMs + this.drift * (this.#agenda.now - this.#since);
  }

  /** How far it was ahead or behind at most. */
  get wrongMs(): number {
    return Math.max(
      ...[this.aheadMs, ...this.steps.flatMap(({ before, since }) => [before, since])].map(Math.abs),
    );
  }

  /** By how much lengths of time that it measured since `time` may be wrong, all in all, ms. */
  strayedSince(time: number): number {
    const { now } = this.#agenda;
    let sum = Math.abs(this.drift) * (now - Math.max(time, this.#since));
    for (const { from, until, ms } of this.#strays)
      if (until >= time) sum += from < time ? (ms * (until - time)) / (until - from) : ms;
    return sum;
  }

  /** Ends the drift; what it gained so far stays. */
  steady(): void {
    const { now } = this.#agenda;
    this.#strays.push({
      from: this.#since,
      until: now,
      ms: Math.abs(this.drift) * (now - this.#since),
    });
    this.offsetMs = this.aheadMs;
    this.drift = 0;
  }

  /** Puts the clock so far ahead, whatever it was. */
  step(aheadMs: number): void {
    const before = this.aheadMs;
    const stepMs = aheadMs - before;
    this.steps.push({ at: this.#agenda.now, before, since: aheadMs });
    this.offsetMs += stepMs;
    const { now } = this.#agenda;
    this.#strays.push({ from: now, until: now, ms: Math.abs(stepMs) });
    if (stepMs < 0) this.putBackMs -= stepMs;
  }
}

/** A token bucket for whole units. It holds up to `burst` tokens and refills at `perSecond`. */
import { type EpochMs, NEVER } from "./time.ts";

export class Budget {
  readonly #burst: number;
  readonly #perSecond: number;
  #tokens: number;
  #refilledAt: EpochMs = NEVER;

  constructor(burst: number, perSecond: number) {
    this.#burst = burst;
    this.#perSecond = perSecond;
    this.#tokens = burst;
  }

  /** Returns the number of available tokens. If the clock steps back, no tokens are added. */
  available(now: EpochMs): number {
    if (now > this.#refilledAt) {
      this.#tokens = Math.min(
        this.#burst,
        this.#tokens + ((now - this.#refilledAt) / 1_000) * this.#perSecond,
      );
      this.#refilledAt = now;
    }
    return this.#tokens;
  }

  /** Takes one token. Returns false if none is available. */
  take(now: EpochMs): boolean {
    if (this.available(now) < 1) {
      return false;
    }
    this.#tokens -= 1;
    return true;
  }
}

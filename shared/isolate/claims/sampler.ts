/**
 * Samples the requests that are allowed without a report to the owner. Each unit of cost is sampled with the
 * probability from its rule's spread plan. The sampler draws the gap to the next sample instead of one random
 * number per unit, so most requests cost one subtraction. The seed is secret and differs by isolate, so
 * clients cannot predict which requests are skipped.
 */

import { Budget } from "../../budget.ts";
import type { LeaseRequest } from "../../protocol/messages.ts";
import { STORED_FRACTION } from "../../rules/bounds/spread-plan.ts";
import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import { FairClaims } from "./fair-claims.ts";

/**
 * A sample can create a Durable Object, so a flood of new clients must not cause a flood of samples. These budgets are
 * separate from that of claims, so that samples never delay a client that has reached the threshold.
 */
export const SAMPLES_BURST = 20;
/** For a client's first request to this isolate within a window. Few such clients are anywhere near their limit. */
export const FIRST_SAMPLES_PER_SECOND = 1;
/** For its further requests. Even a thinly spread client reaches some isolates twice, so new clients cannot hide it. */
export const REPEAT_SAMPLES_PER_SECOND = 4;

/** How long an isolate sends no sample to an owner that was under high load or unreachable. */
export const SAMPLE_PAUSE: DurationMs = durationMs(10_000);

export class Sampler {
  isEnabled = true;
  readonly #firstBudget: FairClaims;
  readonly #repeatBudget: FairClaims;
  /** When each pause ends, by the owner's name. The budgets bound their number. */
  readonly #pauses = new Map<string, EpochMs>();
  /** The distance to the next sample. It is distributed exponentially, so all rules and limits can share it. */
  #gap: number;
  #state: number;

  /** @param seed 32 random bits of this isolate */
  constructor(ruleCount: number, seed: number) {
    this.#firstBudget = new FairClaims(ruleCount, seed, new Budget(SAMPLES_BURST, FIRST_SAMPLES_PER_SECOND));
    this.#repeatBudget = new FairClaims(
      ruleCount,
      seed,
      new Budget(SAMPLES_BURST, REPEAT_SAMPLES_PER_SECOND),
    );
    this.#state = seed | 0 || 1;
    this.#gap = this.#drawGap();
  }

  /**
   * Draws whether a locally allowed request is sampled, and whether its owner should store the sample.
   * @param rate `LocalLimits.sampleRate`
   */
  sample(cost: number, rate: number): LeaseRequest["sample"] {
    if (cost > 0) {
      this.#gap -= cost * rate;
    }
    if (this.#gap >= 0 || !this.isEnabled) {
      return undefined;
    }
    this.#gap = this.#drawGap();
    return this.#random() <= STORED_FRACTION ? "stored" : "brief";
  }

  /**
   * Takes a token to send a sample. Returns false if the sample has to be dropped.
   * @param network a hash of the request's source network, or `undefined` if that is unknown
   * @param isRepeat whether the client has other usage in this isolate within the window
   */
  trySend(
    owner: string,
    ruleIndex: number,
    network: number | undefined,
    isRepeat: boolean,
    now: EpochMs,
  ): boolean {
    const budget = isRepeat ? this.#repeatBudget : this.#firstBudget;
    return (this.#pauses.get(owner) ?? NEVER) <= now && budget.take(ruleIndex, network, now);
  }

  /** Keeps samples from crowding out lease requests at an owner, above all at one that many clients share. */
  pause(owner: string, now: EpochMs): void {
    for (const [name, end] of this.#pauses) {
      if (end <= now) {
        this.#pauses.delete(name);
      }
    }
    this.#pauses.set(owner, after(now, SAMPLE_PAUSE));
  }

  #drawGap(): number {
    return -Math.log(this.#random());
  }

  /** In (0, 1]. Mulberry32 (Tommy Ettinger, 2017). */
  #random(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let x = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    x = (x + Math.imul(x ^ (x >>> 7), 61 | x)) ^ x;
    return (((x ^ (x >>> 14)) >>> 0) + 1) / 0x1_0000_0000;
  }
}

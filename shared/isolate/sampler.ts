/**
 * Samples the requests that are allowed without a report to the owner. Each unit of cost is sampled with the
 * probability from its rule's spread plan. The sampler draws the gap to the next sample instead of one random
 * number per unit, so most requests cost one subtraction. The seed is secret and differs by isolate, so
 * clients cannot predict which requests are skipped.
 */
import type { Rule } from "../rules/rule.ts";
import { getSpreadPlan } from "../rules/spread-plan.ts";

/** A locally allowed request that was sampled under a rule for spread detection. */
export interface SampledRequest {
  readonly ruleIndex: number;
  /** The key's tag. */
  readonly hi: number;
  readonly lo: number;
  /** The number of units of its cost that were sampled. */
  readonly sampledCost: number;
}

export class Sampler {
  /** By rule index: the cost that remains until the next sample. Infinite for rules that are not sampled. */
  readonly #gaps: Float64Array;
  /** ln(1 − p) by rule. */
  readonly #logs: Float64Array;
  #state: number;

  /** @param seed 32 random bits of this isolate */
  constructor(rules: readonly Rule[], seed: number) {
    this.#state = seed | 0 || 1;
    this.#logs = Float64Array.from(rules, (rule) => Math.log1p(-(getSpreadPlan(rule)?.probability ?? 0)));
    this.#gaps = Float64Array.from(rules, (_, index) => this.#drawGap(index));
  }

  /** Returns how many units of this locally allowed cost are sampled. */
  sample(ruleIndex: number, cost: number): number {
    let gap = (this.#gaps[ruleIndex] as number) - cost;
    let sampled = 0;
    for (; gap <= 0; gap += this.#drawGap(ruleIndex)) sampled += 1;
    this.#gaps[ruleIndex] = gap;
    return sampled;
  }

  /** Draws the cost up to and including the next sampled unit: 1, 2, … */
  #drawGap(ruleIndex: number): number {
    const log = this.#logs[ruleIndex] as number;
    if (log === 0) return Number.POSITIVE_INFINITY;
    return Math.floor(Math.log(this.#random()) / log) + 1;
  }

  /** In (0, 1]. Mulberry32 (Tommy Ettinger, 2017). */
  #random(): number {
    this.#state = (this.#state + 0x6d2b79f5) | 0;
    let x = Math.imul(this.#state ^ (this.#state >>> 15), 1 | this.#state);
    x = (x + Math.imul(x ^ (x >>> 7), 61 | x)) ^ x;
    return (((x ^ (x >>> 14)) >>> 0) + 1) / 0x1_0000_0000;
  }
}

/**
 * An exact counter for one client, which says how much quota certainly remains. Quota that became free less than
 * `PROPAGATION_MS` ago does not count, because a distant isolate cannot know of it yet. There is no other tolerance.
 */
import type { Rule } from "../../shared/rules/rule.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";

/** The longest round trip between an isolate and the owner. */
export const PROPAGATION_MS = 150;

export interface ExactCount {
  /** Records an allowed cost. `now` must not decrease. */
  admit(cost: number, now: number): void;
  /** Returns the cost that certainly fits now. */
  getRemaining(now: number): number;
  /** Returns the earliest time at which a cost fits, if nothing else is allowed. It ignores the propagation time. */
  fitsFrom(cost: number): number;
}

export function createExactCount(rule: Rule): ExactCount {
  if (rule.algorithm === "sliding-window") {
    return new SlidingWindow(rule);
  }
  return rule.algorithm === "fixed-window" ? new FixedWindow(rule) : new TokenBucket(rule);
}

/** At most the limit in any interval of one window. */
class SlidingWindow implements ExactCount {
  readonly #limit: number;
  readonly #windowMs: number;
  readonly #admitted: { readonly cost: number; readonly at: number }[] = [];
  /** The index of the oldest request that still counts. */
  #first = 0;
  #spent = 0;

  constructor({ limit, window }: Rule) {
    this.#limit = limit;
    this.#windowMs = window;
  }

  admit(cost: number, at: number): void {
    this.#admitted.push({ cost, at });
    this.#spent += cost;
  }

  getRemaining(now: number): number {
    for (;;) {
      const oldest = this.#admitted[this.#first];
      if (oldest === undefined || oldest.at + this.#windowMs + PROPAGATION_MS > now) {
        break;
      }
      this.#spent -= oldest.cost;
      this.#first += 1;
    }
    return this.#limit - this.#spent;
  }

  fitsFrom(cost: number): number {
    let spent = cost;
    for (let at = this.#admitted.length - 1; at >= 0; at -= 1) {
      const request = this.#admitted[at] as { readonly cost: number; readonly at: number };
      spent += request.cost;
      if (spent > this.#limit) {
        return request.at + this.#windowMs;
      }
    }
    return Number.NEGATIVE_INFINITY;
  }
}

/** At most the limit in each window. Windows start at multiples of their length. */
class FixedWindow implements ExactCount {
  readonly #limit: number;
  readonly #windowMs: number;
  #window = 0;
  #spent = 0;
  #spentBefore = 0;

  constructor({ limit, window, align }: Rule) {
    if (align !== "clock") {
      throw new Error('a client cannot know where its windows start. Set align = "clock"');
    }
    this.#limit = limit;
    this.#windowMs = window;
  }

  admit(cost: number, now: number): void {
    this.#advanceWindow(now);
    this.#spent += cost;
  }

  getRemaining(now: number): number {
    this.#advanceWindow(now);
    const isNew = now - this.#window * this.#windowMs < PROPAGATION_MS;
    return this.#limit - (isNew ? Math.max(this.#spent, this.#spentBefore) : this.#spent);
  }

  fitsFrom(cost: number): number {
    const isFull = this.#spent + cost > this.#limit;
    return (this.#window + (isFull ? 1 : 0)) * this.#windowMs;
  }

  #advanceWindow(now: number): void {
    const window = Math.floor(now / this.#windowMs);
    if (window === this.#window) {
      return;
    }
    this.#spentBefore = window === this.#window + 1 ? this.#spent : 0;
    this.#spent = 0;
    this.#window = window;
  }
}

/** A token bucket that starts full. */
class TokenBucket implements ExactCount {
  readonly #capacity: number;
  readonly #perMs: number;
  #level: number;
  #at = 0;

  constructor(rule: Rule) {
    this.#capacity = getCapacity(rule);
    this.#level = this.#capacity;
    this.#perMs = rule.limit / rule.window;
  }

  admit(cost: number, now: number): void {
    this.#level = this.#levelAt(now) - cost;
    this.#at = now;
  }

  getRemaining(now: number): number {
    return this.#levelAt(now) - PROPAGATION_MS * this.#perMs;
  }

  fitsFrom(cost: number): number {
    return this.#at + (cost - this.#level) / this.#perMs;
  }

  #levelAt(now: number): number {
    return Math.min(this.#capacity, this.#level + (now - this.#at) * this.#perMs);
  }
}

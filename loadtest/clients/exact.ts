/**
 * What an exact limiter would know: everything that was admitted, and when. It says how much surely fits. News takes a
 * moment, so what a far isolate denies may be right by what was true then; beyond that nothing is forgiven.
 */
import type { Rule } from "../../shared/rules/rule.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";

/** A message from the farthest isolate to the owner and back takes no longer, ms. */
export const NEWS_MS = 150;

export interface ExactCount {
  /** Something was admitted. Times never go back. */
  admit(cost: number, now: number): void;
  /** The cost that surely fits now. */
  room(now: number): number;
  /** From when on a cost fits if nothing more is admitted; news takes no time here. */
  fitsFrom(cost: number): number;
}

export function exactCount(rule: Rule): ExactCount {
  if (rule.algorithm === "sliding-window") return new AnyWindow(rule);
  return rule.algorithm === "fixed-window" ? new AlignedWindow(rule) : new Bucket(rule);
}

/** At most the limit in any interval of one window. */
class AnyWindow implements ExactCount {
  readonly #limit: number;
  readonly #windowMs: number;
  readonly #admitted: { readonly cost: number; readonly at: number }[] = [];
  /** The first that still counts. */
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

  room(now: number): number {
    for (;;) {
      const oldest = this.#admitted[this.#first];
      if (oldest === undefined || oldest.at + this.#windowMs + NEWS_MS > now) break;
      this.#spent -= oldest.cost;
      this.#first += 1;
    }
    return this.#limit - this.#spent;
  }

  fitsFrom(cost: number): number {
    let spent = cost;
    for (let at = this.#admitted.length - 1; at >= 0; at -= 1) {
      const one = this.#admitted[at] as { readonly cost: number; readonly at: number };
      spent += one.cost;
      if (spent > this.#limit) return one.at + this.#windowMs;
    }
    return Number.NEGATIVE_INFINITY;
  }
}

/** At most the limit in each window; they begin at whole multiples of their length. */
class AlignedWindow implements ExactCount {
  readonly #limit: number;
  readonly #windowMs: number;
  #window = 0;
  #spent = 0;
  #spentBefore = 0;

  constructor({ limit, window, align }: Rule) {
    if (align !== "clock")
      throw new Error('a client cannot know where its windows begin: write align = "clock"');
    this.#limit = limit;
    this.#windowMs = window;
  }

  admit(cost: number, now: number): void {
    this.#turn(now);
    this.#spent += cost;
  }

  room(now: number): number {
    this.#turn(now);
    const isNew = now - this.#window * this.#windowMs < NEWS_MS;
    return this.#limit - (isNew ? Math.max(this.#spent, this.#spentBefore) : this.#spent);
  }

  fitsFrom(cost: number): number {
    const isFull = this.#spent + cost > this.#limit;
    return (this.#window + (isFull ? 1 : 0)) * this.#windowMs;
  }

  #turn(now: number): void {
    const window = Math.floor(now / this.#windowMs);
    if (window === this.#window) return;
    this.#spentBefore = window === this.#window + 1 ? this.#spent : 0;
    this.#spent = 0;
    this.#window = window;
  }
}

/** A bucket that was full at first. */
class Bucket implements ExactCount {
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

  room(now: number): number {
    return this.#levelAt(now) - NEWS_MS * this.#perMs;
  }

  fitsFrom(cost: number): number {
    return this.#at + (cost - this.#level) / this.#perMs;
  }

  #levelAt(now: number): number {
    return Math.min(this.#capacity, this.#level + (now - this.#at) * this.#perMs);
  }
}

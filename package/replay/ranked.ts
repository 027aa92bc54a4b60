/** Texts with a number each, of which only the highest matter: past a bound the lower half goes. */
import { copyOf } from "../logs/memo.ts";

/** Some 30 MB. */
const KEPT_MAX = 200_000;

export interface Rank {
  readonly text: string;
  readonly value: number;
}

export class Ranked {
  readonly #values = new Map<string, number>();
  readonly #max: number;
  /** Whether something was left out: then the lower ones are less than they were. */
  isCut = false;

  constructor(max = KEPT_MAX) {
    this.#max = max;
  }

  /** Returns whether the text is new here. */
  add(text: string, value = 1): boolean {
    const before = this.#values.get(text);
    if (before === undefined) this.#insert(text, value);
    else this.#values.set(text, before + value);
    return before === undefined;
  }

  /** Sets a value unless it is higher already. */
  raise(text: string, value: number): void {
    const before = this.#values.get(text);
    if (value <= (before ?? 0)) return;
    if (before === undefined) this.#insert(text, value);
    else this.#values.set(text, value);
  }

  has(text: string): boolean {
    return this.#values.has(text);
  }

  of(text: string): number {
    return this.#values.get(text) ?? 0;
  }

  delete(text: string): void {
    this.#values.delete(text);
  }

  get size(): number {
    return this.#values.size;
  }

  /** How many different texts there were. Counting ends at the bound. */
  get different(): number {
    return this.isCut ? this.#max : this.size;
  }

  [Symbol.iterator](): Iterator<readonly [text: string, value: number]> {
    return this.#values.entries();
  }

  /** The highest; of equal ones those that came first. */
  top(count: number): readonly Rank[] {
    const all = Array.from(this.#values, ([text, value]) => ({ text, value }));
    return all.sort((a, b) => b.value - a.value).slice(0, count);
  }

  #insert(text: string, value: number): void {
    this.#values.set(copyOf(text), value);
    if (this.#values.size <= this.#max) return;
    this.isCut = true;
    const median = Array.from(this.#values.values()).sort((a, b) => a - b)[this.#max >> 1] as number;
    let left = this.#max >> 1;
    for (const [one, its] of this.#values) {
      if (its > median) continue;
      if (left > 0) this.#values.delete(one);
      left -= 1;
    }
  }
}

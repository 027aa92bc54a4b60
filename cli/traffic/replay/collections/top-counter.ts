/**
 * Keeps a value per string, where only the highest values matter. When the maximum size is exceeded, the
 * lower half is dropped.
 */
import { copyString } from "../../logs/memo.ts";

/** About 30 MB. */
const ENTRIES_MAX = 200_000;

export interface TopEntry {
  readonly text: string;
  readonly value: number;
}

export class TopCounter {
  /** The values are boxed, so that an update needs only one lookup. */
  readonly #values = new Map<string, { value: number }>();
  readonly #max: number;
  /** Whether entries were dropped. If so, the lower values may be undercounted. */
  isCut = false;

  constructor(max = ENTRIES_MAX) {
    this.#max = max;
  }

  /** Adds to a string's value. Returns true if the string is new. */
  add(text: string, value = 1): boolean {
    const previous = this.#values.get(text);
    if (previous === undefined) {
      this.#insert(text, value);
    } else {
      previous.value += value;
    }
    return previous === undefined;
  }

  /** Sets a value unless it is higher already. */
  raise(text: string, value: number): void {
    const previous = this.#values.get(text);
    if (value <= (previous?.value ?? 0)) {
      return;
    }
    if (previous === undefined) {
      this.#insert(text, value);
    } else {
      previous.value = value;
    }
  }

  has(text: string): boolean {
    return this.#values.has(text);
  }

  get(text: string): number {
    return this.#values.get(text)?.value ?? 0;
  }

  delete(text: string): void {
    this.#values.delete(text);
  }

  get size(): number {
    return this.#values.size;
  }

  /** The number of distinct strings, capped at the maximum size. */
  get distinctCount(): number {
    return this.isCut ? this.#max : this.size;
  }

  *[Symbol.iterator](): Iterator<readonly [text: string, value: number]> {
    for (const [text, { value }] of this.#values) {
      yield [text, value];
    }
  }

  /** Returns the entries with the highest values. Ties are in insertion order. */
  top(count: number): readonly TopEntry[] {
    const all = Array.from(this.#values, ([text, { value }]) => ({ text, value }));
    return all.sort((a, b) => b.value - a.value).slice(0, count);
  }

  #insert(text: string, value: number): void {
    this.#values.set(copyString(text), { value });
    if (this.#values.size <= this.#max) {
      return;
    }
    this.isCut = true;
    const median = Array.from(this.#values.values(), (entry) => entry.value).sort((a, b) => a - b)[
      this.#max >> 1
    ] as number;
    let toDrop = this.#max >> 1;
    for (const [key, { value: count }] of this.#values) {
      if (count > median) {
        continue;
      }
      if (toDrop > 0) {
        this.#values.delete(key);
      }
      toDrop -= 1;
    }
  }
}

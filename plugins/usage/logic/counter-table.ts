/**
 * The usage since the last part: the counters of all clients in one flat array, with a small hash index. The
 * index stays in the CPU cache, which saves most of the counting time when there are thousands of clients.
 */
import { capCount } from "./parts.ts";

/** The number of array elements per client. With four, no client spans two CPU cache lines. */
const WIDTH = 4;
const [HIGH, LOW, ADMITTED, DENIED] = [0, 1, 2, 3];
const INITIAL_CAPACITY = 256;
/** The low bits of an index entry hold the client's slot plus 1. The high bits come from its tag. */
const SLOT_MASK = 0xffff;

/** Identifies a client in usage records. */
export interface UsageIdentity {
  readonly key: string;
  readonly label?: string;
}

export class CounterTable {
  /**
   * An open-addressing index whose length is a power of two. It is at most half full, so a lookup takes few
   * probes.
   */
  #index = new Int32Array(2 * INITIAL_CAPACITY);
  #numbers = new Float64Array(INITIAL_CAPACITY * WIDTH);
  readonly #names: UsageIdentity[] = [];

  get size(): number {
    return this.#names.length;
  }

  /** Returns a client's slot, given the two halves of its key's tag, or -1 if it has none. */
  find(hi: number, lo: number): number {
    const [index, numbers] = [this.#index, this.#numbers];
    const mask = index.length - 1;
    for (let probe = lo & mask; ; probe = (probe + 1) & mask) {
      const entry = index[probe] as number;
      if (entry === 0) {
        return -1;
      }
      if (((entry ^ hi) & ~SLOT_MASK) !== 0) {
        continue;
      }
      const slot = (entry & SLOT_MASK) - 1;
      if (numbers[slot * WIDTH + HIGH] === (hi | 0) && numbers[slot * WIDTH + LOW] === (lo | 0)) {
        return slot;
      }
    }
  }

  findIdentity(hi: number, lo: number): UsageIdentity | undefined {
    return this.#names[this.find(hi, lo)];
  }

  /** Creates a slot for a new client. There are 65,535 slots. */
  insert(hi: number, lo: number, name: UsageIdentity): number {
    const slot = this.#names.push(name) - 1;
    if (slot * WIDTH === this.#numbers.length) {
      this.#grow();
    }
    this.#numbers[slot * WIDTH + HIGH] = hi | 0;
    this.#numbers[slot * WIDTH + LOW] = lo | 0;
    this.#addToIndex(hi, lo, slot);
    return slot;
  }

  #addToIndex(hi: number, lo: number, slot: number): void {
    const mask = this.#index.length - 1;
    let probe = lo & mask;
    while (this.#index[probe] !== 0) {
      probe = (probe + 1) & mask;
    }
    this.#index[probe] = (hi & ~SLOT_MASK) | (slot + 1);
  }

  #grow(): void {
    const numbers = this.#numbers;
    this.#numbers = new Float64Array(2 * numbers.length);
    this.#numbers.set(numbers);
    this.#index = new Int32Array(2 * this.#index.length);
    for (let offset = 0; offset < numbers.length; offset += WIDTH) {
      this.#addToIndex(numbers[offset + HIGH] as number, numbers[offset + LOW] as number, offset / WIDTH);
    }
  }

  add(slot: number, cost: number, isAdmitted: boolean): void {
    const offset = slot * WIDTH + (isAdmitted ? ADMITTED : DENIED);
    this.#numbers[offset] = (this.#numbers[offset] as number) + cost;
  }

  /** Yields the counters and resets them to 0. Clients keep their slots. */
  *drain(): Iterable<readonly [name: UsageIdentity, admitted: number, denied: number]> {
    const numbers = this.#numbers;
    for (const [slot, name] of this.#names.entries()) {
      const offset = slot * WIDTH;
      const [admitted = 0, denied = 0] = [numbers[offset + ADMITTED], numbers[offset + DENIED]];
      if (admitted + denied === 0) {
        continue;
      }
      numbers[offset + ADMITTED] = 0;
      numbers[offset + DENIED] = 0;
      yield [name, capCount(admitted), capCount(denied)];
    }
  }
}

/**
 * The form in which a hub sends its claims and its listed clients: sorted numbers of 8 bytes each. An isolate searches
 * the bytes as they have arrived, so a long table costs it no decoding.
 */
import { type DurationMs, durationMs } from "../time.ts";

const ENTRY_BYTES = 8;

/** A claim keeps the first 32 bits of its tag. The other 20 hold its remaining seconds, up to twelve days. */
const SECONDS_RANGE = 2 ** 20;

export const encodeTags = (tags: readonly number[]): Uint8Array =>
  new Uint8Array(new Float64Array(tags).sort().buffer);

/** Returns the entry for a claim. Of two claims that share 32 bits, the longer one sorts first. */
export const toClaimEntry = (tag: number, ms: DurationMs): number =>
  tag - (tag % SECONDS_RANGE) + Math.max(0, SECONDS_RANGE - Math.ceil(ms / 1_000));

export class TagTable {
  readonly size: number;
  readonly #view: DataView;

  constructor({ buffer, byteOffset, length }: Uint8Array = new Uint8Array()) {
    this.size = Math.floor(length / ENTRY_BYTES);
    this.#view = new DataView(buffer, byteOffset, length);
  }

  has(tag: number): boolean {
    return this.#findFrom(tag) === tag;
  }

  get(index: number): number {
    return this.#view.getFloat64(ENTRY_BYTES * index, true);
  }

  /** Returns how long a claim had left when the table was encoded, or 0. */
  getClaimMs(tag: number): DurationMs {
    const start = tag - (tag % SECONDS_RANGE);
    return durationMs(1_000 * Math.max(0, start + SECONDS_RANGE - this.#findFrom(start)));
  }

  /** Returns the first entry that is not below `value`, or infinity. */
  #findFrom(value: number): number {
    let found = Number.POSITIVE_INFINITY;
    for (let low = 0, high = this.size; low < high;) {
      const middle = (low + high) >>> 1;
      const entry = this.get(middle);
      if (entry < value) {
        low = middle + 1;
      } else {
        found = entry;
        high = middle;
      }
    }
    return found;
  }
}

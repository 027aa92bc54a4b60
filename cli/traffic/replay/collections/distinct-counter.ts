/**
 * Counts distinct strings in bounded memory. The count is exact up to a maximum. Above it, the count is
 * estimated from a sample of the hashes, which is halved whenever it is full (adaptive sampling, Flajolet
 * 1990).
 */
import { encodeText, halfSipHash64 } from "../../../../shared/keys/hash.ts";

/** The maximum number of hashes in the sample. Each takes about 50 bytes. */
const SAMPLE_MAX = 400_000;
const WORD = 2 ** 32;
/** 32 + 21 = 53 bits, the most that a number holds exactly. */
const HIGH_BITS = 21;

const hashOutput = new Int32Array(2);

export class DistinctCounter {
  #sample = new Set<number>();
  /** The sample contains the hashes that are divisible by this number. */
  #modulus = 1;
  readonly #max: number;
  /** The last string added. Most strings arrive several times in a row. */
  #last = "";

  constructor(max = SAMPLE_MAX) {
    this.#max = max;
  }

  add(text: string): void {
    if (text === this.#last) {
      return;
    }
    this.#last = text;
    // The seeds need not be secret: an attacker who crafts colliding clients only distorts one statistic of
    // this log.
    halfSipHash64(0x6f6e6563, 0x6f756e74, encodeText(text), hashOutput);
    const low = (hashOutput[0] as number) >>> 0;
    if (low % this.#modulus !== 0) {
      return;
    }
    this.#sample.add(((hashOutput[1] as number) >>> (32 - HIGH_BITS)) * WORD + low);
    if (this.#sample.size <= this.#max) {
      return;
    }
    this.#modulus *= 2;
    for (const hash of this.#sample) {
      if ((hash % WORD) % this.#modulus !== 0) {
        this.#sample.delete(hash);
      }
    }
  }

  get size(): number {
    return this.#sample.size * this.#modulus;
  }

  get isExact(): boolean {
    return this.#modulus === 1;
  }
}

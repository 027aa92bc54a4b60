/**
 * Selects the keys that are also counted exactly, to measure accuracy. The selection depends on the key's tag
 * and a secret seed. All isolates of a deployment therefore select the same keys, and clients cannot find out
 * whether they are audited.
 */

/** The fraction of keys that are audited. 1 % gives reliable statistics and costs almost nothing. */
export const AUDITED_FRACTION = 0.01;

export class AuditSelection {
  readonly #seedHi: number;
  readonly #seedLo: number;
  /** A key is audited if its mixed tag, as an unsigned 32-bit number, is below this. */
  readonly #cutoff: number;

  /**
   * @param seed at least two secret 32-bit integers
   * @param fraction from 0 to 1
   */
  constructor(seed: Readonly<ArrayLike<number>>, fraction: number = AUDITED_FRACTION) {
    this.#seedHi = (seed[0] ?? 0) | 0;
    this.#seedLo = (seed[1] ?? 0) | 0;
    this.#cutoff = Math.round(fraction * 2 ** 32);
  }

  /**
   * @param hi,lo the key's tag. The tag also determines the key's windows and table entry. Mixing it with the
   *   seed (by the multipliers of MurmurHash3's finaliser) makes the selection independent of both.
   */
  has(hi: number, lo: number): boolean {
    const x = Math.imul(hi ^ this.#seedHi, 0x85ebca6b);
    return Math.imul(x ^ (x >>> 15) ^ lo ^ this.#seedLo, 0xc2b2ae35) >>> 0 < this.#cutoff;
  }
}

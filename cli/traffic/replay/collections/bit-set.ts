/** A set of request numbers, stored as one bit each. Pages without a set bit are not allocated. */

const PAGE_BITS = 65_536;

export class SparseBitSet {
  readonly #pages: (Uint8Array | undefined)[] = [];

  add(index: number): void {
    const pageIndex = Math.floor(index / PAGE_BITS);
    this.#pages[pageIndex] ??= new Uint8Array(PAGE_BITS / 8);
    const page = this.#pages[pageIndex];
    const bit = index % PAGE_BITS;
    page[bit >> 3] = (page[bit >> 3] as number) | (1 << (bit & 7));
  }

  has(index: number): boolean {
    const bit = index % PAGE_BITS;
    return (((this.#pages[Math.floor(index / PAGE_BITS)]?.[bit >> 3] ?? 0) >> (bit & 7)) & 1) === 1;
  }
}

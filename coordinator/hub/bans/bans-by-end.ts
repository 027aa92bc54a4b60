/** Keeps bans sorted by their end, so that a hub can count those in force and find the ended ones without a scan. */

export class BansByEnd<Ban> {
  /** Bans with the same end are in the order of their last change. */
  readonly #bans: Ban[];
  readonly #getEnd: (ban: Ban) => number;

  constructor(bans: Iterable<Ban>, getEnd: (ban: Ban) => number) {
    this.#bans = [...bans].sort((a, b) => getEnd(a) - getEnd(b));
    this.#getEnd = getEnd;
  }

  /** Adds, replaces or deletes a ban. */
  replace(previous: Ban | undefined, ban: Ban | undefined): void {
    if (previous) {
      const last = this.#countEnded(this.#getEnd(previous)) - 1;
      this.#bans.splice(this.#bans.lastIndexOf(previous, last), 1);
    }
    if (ban) {
      this.#bans.splice(this.#countEnded(this.#getEnd(ban)), 0, ban);
    }
  }

  countActive(now: number): number {
    return this.#bans.length - this.#countEnded(now);
  }

  /** Returns the bans in force, starting with the one that ends first. */
  *listActive(now: number): Iterable<Ban> {
    for (let at = this.#countEnded(now); at < this.#bans.length; at++) {
      yield this.#bans[at] as Ban;
    }
  }

  listEnded(now: number): Ban[] {
    return this.#bans.slice(0, this.#countEnded(now));
  }

  #countEnded(now: number): number {
    let low = 0;
    for (let high = this.#bans.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#getEnd(this.#bans[middle] as Ban) > now) {
        high = middle;
      } else {
        low = middle + 1;
      }
    }
    return low;
  }
}

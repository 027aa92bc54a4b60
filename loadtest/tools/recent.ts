/** What was admitted of late, exactly: everything in one interval, the cheapest way to know whether a limit was kept. */

export interface Admission {
  readonly at: number;
  readonly cost: number;
}

/** So much may be forgotten before it is cut off. */
const OVER_MAX = 1_024;

export class Recent<One extends Admission = Admission> {
  /** The cost of all of it. */
  sum = 0;
  #all: One[] = [];
  #first = 0;

  /** Times never go back. */
  add(one: One): void {
    this.#all.push(one);
    this.sum += one.cost;
  }

  /** Forgets what was admitted up to a time. @param forgotten told of each of them */
  forget(until: number, forgotten: (one: One) => void = () => {}): void {
    for (;;) {
      const oldest = this.#all[this.#first];
      if (oldest === undefined || oldest.at > until) break;
      this.#first += 1;
      this.sum -= oldest.cost;
      forgotten(oldest);
    }
    if (this.#first < OVER_MAX) return;
    this.#all = this.#all.slice(this.#first);
    this.#first = 0;
  }
}

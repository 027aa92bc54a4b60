/** An exact sliding sum of the allowed requests. */

export interface Admission {
  readonly at: number;
  readonly cost: number;
}

/** The array is compacted once it has this many expired entries. */
const EXPIRED_MAX = 1_024;

export class RecentAdmissions<Entry extends Admission = Admission> {
  /** The total cost of the entries that have not expired. */
  sum = 0;
  #entries: Entry[] = [];
  #first = 0;

  /** Entries must be added in the order of time. */
  add(entry: Entry): void {
    this.#entries.push(entry);
    this.sum += entry.cost;
  }

  /** Removes the entries up to the time `until`, and calls `onRemoved` for each. */
  removeUntil(until: number, onRemoved: (entry: Entry) => void = () => {}): void {
    for (;;) {
      const oldest = this.#entries[this.#first];
      if (oldest === undefined || oldest.at > until) {
        break;
      }
      this.#first += 1;
      this.sum -= oldest.cost;
      onRemoved(oldest);
    }
    if (this.#first < EXPIRED_MAX) {
      return;
    }
    this.#entries = this.#entries.slice(this.#first);
    this.#first = 0;
  }
}

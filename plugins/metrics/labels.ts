/**
 * The readable keys (labels) of an isolate's clients, if `KEY_DISPLAY` allows them. Clients stay in the table
 * long after their last request. Their labels are dropped earlier, because labels are much larger.
 */

/** Once there are this many labels, about 100 bytes each, the labels of ended windows are dropped. */
export const LABELS_SWEEP_MIN = 1_024;

/** `Id` identifies a client. */
export class Labels<Id> {
  readonly #byId = new Map<Id, string>();
  readonly #isExpired: (id: Id) => boolean;
  #sweepAt = LABELS_SWEEP_MIN;

  /** @param isExpired returns true if the client's window has ended */
  constructor(isExpired: (id: Id) => boolean) {
    this.#isExpired = isExpired;
  }

  get(id: Id): string | undefined {
    return this.#byId.get(id);
  }

  set(id: Id, label: string): void {
    this.#byId.set(id, label);
    if (this.#byId.size >= this.#sweepAt) {
      this.#sweep();
    }
  }

  /** Sweeps again once the labels have doubled, so at most half of them are outdated. */
  #sweep(): void {
    for (const id of this.#byId.keys()) {
      if (this.#isExpired(id)) {
        this.#byId.delete(id);
      }
    }
    this.#sweepAt = Math.max(LABELS_SWEEP_MIN, 2 * this.#byId.size);
  }

  get size(): number {
    return this.#byId.size;
  }
}

/** Limits how often an open dashboard reads the state of clients, so that it fits into the Free plan on any site. */

export class ReadBudget {
  readonly #capacity: number;
  readonly #refillMs: number;
  /** The time at which the budget is complete again. */
  #fullAt = 0;

  /** @param refillMs the time in which one unit returns */
  constructor(capacity: number, refillMs: number) {
    this.#capacity = capacity;
    this.#refillMs = refillMs;
  }

  /**
   * Takes units from the budget, or returns false if too few are left.
   * @param isUrgent true for a read that matters more. Other reads leave half of the budget for those.
   */
  take(units: number, isUrgent: boolean, now: number): boolean {
    const fullAt = Math.max(this.#fullAt, now) + units * this.#refillMs;
    const available = isUrgent ? this.#capacity : this.#capacity / 2;
    if (fullAt - now > available * this.#refillMs) {
      return false;
    }

    this.#fullAt = fullAt;
    return true;
  }
}

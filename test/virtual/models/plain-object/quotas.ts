/** A plain object that keeps one customer's quota under one rule. It imports nothing from the product. */

/** The part of a reservation that the plan covers, and the part that credits cover. */
export interface Hold {
  readonly own: number;
  readonly credits: number;
}

export class PlainQuota {
  /** `Infinity` for an unlimited plan or override. */
  #limit: number;
  /** The period's usage that credits have not paid for, including overage. */
  #own = 0;
  #spentCredits = 0;
  /** The spent credits that return if a reservation leaves some of the plan's quota. */
  #returnable = 0;
  #balance = 0;
  readonly #holds = new Set<Hold>();
  readonly #keys = new Set<string>();
  /** What the usage records must show for the period. */
  billed = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get #freeOwn(): number {
    return Math.max(0, this.#limit - this.#own - [...this.#holds].reduce((sum, { own }) => sum + own, 0));
  }

  get status(): { used: number; remaining: number; credits: number; unlimited: boolean } {
    const held = [...this.#holds].reduce((sum, { own, credits }) => sum + own + credits, 0);
    return {
      used: this.#own + this.#spentCredits + held,
      remaining: this.#freeOwn + this.#balance,
      credits: this.#balance,
      unlimited: this.#limit === Number.POSITIVE_INFINITY,
    };
  }

  fits(cost: number): boolean {
    return cost <= this.status.remaining;
  }

  /** False if the cost has to wait for the next period, even if all reservations are released. */
  fitsWithoutHolds(cost: number): boolean {
    const heldCredits = [...this.#holds].reduce((sum, { credits }) => sum + credits, 0);
    return cost <= Math.max(0, this.#limit - this.#own) + this.#balance + heldCredits;
  }

  setLimit(limit: number): void {
    if (limit > this.#limit) {
      this.#returnable = 0;
    }
    this.#limit = limit;
  }

  buy(credits: number): void {
    this.#balance += credits;
  }

  /** Returns false for a duplicate. */
  charge(cost: number, key?: string): boolean {
    if (key !== undefined && this.#keys.has(key)) {
      return false;
    }
    this.#keys.add(key ?? "");

    const credits = Math.min(this.#balance, Math.max(0, cost - this.#freeOwn));
    this.#balance -= credits;
    this.#spend(cost - credits, credits);
    return true;
  }

  reserve(cost: number): Hold {
    const own = Math.min(cost, this.#freeOwn);
    const hold = { own, credits: cost - own };
    this.#balance -= hold.credits;
    this.#holds.add(hold);
    return hold;
  }

  /** @param cost at most the reserved cost */
  settle(hold: Hold, cost: number): void {
    const credits = Math.max(0, cost - hold.own);
    this.#holds.delete(hold);
    this.#balance += hold.credits - credits;
    this.#spend(cost - credits, credits);

    // The plan pays before credits do.
    const returned = Math.min(this.#freeOwn, this.#returnable);
    this.#balance += returned;
    this.#spend(returned, -returned);
  }

  #spend(own: number, credits: number): void {
    this.#own += own;
    this.#spentCredits += credits;
    this.#returnable += credits;
    this.billed += own + credits;
  }

  startPeriod(): void {
    this.#own = 0;
    this.#spentCredits = 0;
    this.#returnable = 0;
    this.billed = 0;
  }
}

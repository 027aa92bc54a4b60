/** What one client owes under one rule, as the manual describes it. It imports nothing from the product. */

export interface Terms {
  readonly name: string;
  readonly limit: number;
  readonly isConcurrent: boolean;
  readonly isShadow: boolean;
  /** How the rule finds the cost of a request. */
  readonly pricing: "one" | "fixed" | "header" | "response" | "status";
}

export const FIXED_COST = 3;
export const HOLD = 2;

/** A cost that was allowed, and whose final amount is still open. */
export interface Reservation {
  readonly units: number;
  /** False if it did not fit, and ran only because the rule is in shadow mode. */
  readonly isCounted: boolean;
}

/** No window ends while a test runs, so usage only adds up. */
export class Ledger {
  readonly terms: Terms;
  used = 0;
  purchased = 0;
  readonly open = new Set<Reservation>();
  readonly usage: { allowed: number; rejected: number };

  /** @param usage the records of the rule, if this is the ledger of another window */
  constructor(terms: Terms, usage = { allowed: 0, rejected: 0 }) {
    this.usage = usage;
    this.terms = terms;
  }

  get #taken(): number {
    return [...this.open].reduce((sum, { units, isCounted }) => sum + (isCounted ? units : 0), this.used);
  }

  get remaining(): number {
    return Math.max(0, this.terms.limit + this.purchased - this.#taken);
  }

  /** Credits are spent after the rule's own quota. */
  get credits(): number {
    return Math.min(this.purchased, this.remaining);
  }

  /** @param header the cost in the request's header, if the call has a request */
  toUnits(cost: number | undefined, header?: number): number {
    const { pricing } = this.terms;
    if (pricing === "fixed") {
      return FIXED_COST * (cost ?? 1);
    }
    return cost ?? (pricing === "response" ? HOLD : pricing === "header" ? (header ?? 1) : 1);
  }

  allows(units: number): boolean {
    return this.terms.isShadow || units <= this.remaining;
  }

  reject(units: number): void {
    this.usage.rejected += units;
  }

  start(units: number): Reservation {
    const reservation = { units, isCounted: units <= this.remaining };
    this.open.add(reservation);
    return reservation;
  }

  /** Does nothing if the reservation has ended before. */
  end(reservation: Reservation, units: number = reservation.units): void {
    if (!this.open.delete(reservation)) {
      return;
    }
    this.usage.allowed += this.terms.isConcurrent && units > 0 ? reservation.units : units;
    // A concurrency slot is given back when the work ends.
    if (reservation.isCounted && !this.terms.isConcurrent) {
      this.used += units;
    }
  }

  /** Usage records keep what was refunded. Returns false if there is nothing to refund. */
  refund(units: number): boolean {
    const before = this.used;
    this.used = Math.max(0, before - units);
    return this.used < before;
  }

  /** Uses up the rule's own quota. */
  drain(): void {
    this.used += this.remaining - this.credits;
  }
}

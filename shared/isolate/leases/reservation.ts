/** Quota that an isolate has reserved for a client's requests that are not charged yet. */
import { type EpochMs, later, NEVER } from "../../time.ts";
import type { ChargedGrant } from "./grant-ledger.ts";

export interface Reservation {
  readonly cost: number;
  /**
   * When the reservation expires. It needs an expiry because its request can end without notice. A renewal
   * moves it later.
   */
  until: EpochMs;
  /** Whether the cost is charged or released on expiry. */
  readonly onExpiry: "charge" | "free";
  /**
   * True if the cost may be released early, because another rule rejects the request or the response costs
   * less.
   */
  readonly isOpen: boolean;
  /** Set if the owner has already charged the cost. */
  readonly grant?: ChargedGrant | undefined;
  /** Set if a queue slot at the owner holds the cost. */
  ticket?: string;
  /** Set on expiry, and cleared if the request is settled afterwards. */
  isExpired: boolean;
}

/**
 * Creates a placeholder for a cost that is not reserved, because its rule does not charge it or a queue slot holds it.
 */
export const createPlaceholderReservation = (cost: number): Reservation => ({
  cost,
  until: NEVER,
  onExpiry: "free",
  isOpen: false,
  isExpired: false,
});

const NONE: readonly Reservation[] = [];

/** Reservations of one kind. Each expires at its own time, whatever the order in which they were added. */
export class Reservations {
  /** Most clients have no reservation, and even an empty set is a large part of a record. */
  #all: Set<Reservation> | undefined;
  /** No reservation expires before this time, so most calls of `expire` need not look at any. */
  #earliestExpiry = Number.POSITIVE_INFINITY;
  cost = 0;
  /** The part of `cost` that may be released early (see `Reservation.isOpen`). */
  open = 0;

  add(reservation: Reservation): Reservation {
    this.#all ??= new Set();
    this.#all.add(reservation);
    this.#earliestExpiry = Math.min(this.#earliestExpiry, reservation.until);
    this.cost += reservation.cost;
    if (reservation.isOpen) {
      this.open += reservation.cost;
    }
    if (reservation.grant !== undefined) {
      reservation.grant.held += reservation.cost;
    }
    return reservation;
  }

  /** When the last reservation expires, or NEVER if there is none. */
  get lastExpiry(): EpochMs {
    return Array.from(this.#all ?? NONE, ({ until }) => until).reduce(later, NEVER);
  }

  /** Returns false if the reservation was already released or belongs to another set. */
  release(reservation: Reservation): boolean {
    if (!this.#all?.delete(reservation)) {
      return false;
    }

    this.cost -= reservation.cost;
    if (reservation.isOpen) {
      this.open -= reservation.cost;
    }
    if (reservation.grant !== undefined) {
      reservation.grant.held -= reservation.cost;
    }
    return true;
  }

  /** Releases and returns the reservations that have expired. */
  expire(now: EpochMs): readonly Reservation[] {
    if (this.cost === 0 || now < this.#earliestExpiry) {
      return NONE;
    }
    this.#earliestExpiry = Number.POSITIVE_INFINITY;
    const expired: Reservation[] = [];
    for (const reservation of this.#all ?? NONE) {
      if (reservation.until > now) {
        this.#earliestExpiry = Math.min(this.#earliestExpiry, reservation.until);
        continue;
      }
      this.release(reservation);
      reservation.isExpired = true;
      expired.push(reservation);
    }
    return expired;
  }
}

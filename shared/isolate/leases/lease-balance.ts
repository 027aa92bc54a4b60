/**
 * How much one isolate may still allow for a client without contacting the owner, and how much of that is reserved for
 * requests that are not charged yet.
 *
 * An isolate has two sources of quota, and the larger one applies. A *lease* comes from the owner and lasts
 * at most one window. The *local allowance* needs no owner. It is threshold − 1 + grace, minus everything
 * that this isolate allowed in the last window from either source. The request that reaches the threshold
 * triggers a lease request. The grace, by default half the threshold, covers that request and those that
 * arrive before the reply, so that they do not wait.
 */

import { isWithinLimit, type LimitValue } from "../../protocol/limit.ts";
import type { LeaseRequest } from "../../protocol/messages.ts";
import { RESPONSE_TIME_MAX } from "../../rules/costs/response-cost.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  NEVER,
  soonest,
} from "../../time.ts";
import type { BlockState } from "../bans/blocks.ts";
import type { LocalUsage } from "../clients/local-usage.ts";
import { WAIT_MAX } from "../timeouts.ts";
import type { ChargedGrant } from "./grant-ledger.ts";
import { type Reservation, Reservations } from "./reservation.ts";

/**
 * From this total on, a record takes no more leases and is replaced. Totals are exact below 2^53, which a
 * client with the highest limit reaches in 900 windows.
 */
export const SPENT_MAX: number = 2 ** 52;

/** The running requests of a client share their reports, so that they cause at most one in this time. */
const RENEWAL_GAP_MIN: DurationMs = durationMs(RESPONSE_TIME_MAX / 4);

export const NO_LIMIT: LimitValue = { limit: 0, capacity: 0 };

export class LeaseBalance {
  /** The upper bound for the total `spent`, as set by the last lease request or reply. */
  ceiling = 0;
  /** When the lease expires. */
  leaseUntil: EpochMs = NEVER;
  /** The limit under which the lease was granted. A request with a lower limit cannot use the lease. */
  leaseLimit: LimitValue = NO_LIMIT;
  /** True while a lease request is in flight. That request has committed this isolate to `ceiling`. */
  isInFlight = false;
  /** When a background lease request has to report a change of the balance, or NEVER. */
  reportDueAt: EpochMs = NEVER;
  /** Cost reserved for requests that wait for other rules. */
  readonly #undecided = new Reservations();
  /** Cost reserved for requests that wait for their response. */
  readonly #awaitingResponse = new Reservations();
  /** Cost that `on_failure` allowed while other rules decide. It is reported once they have. */
  readonly #fallback = new Reservations();
  /** Until this time, a long request may still settle in this record, even if its reservation has expired. */
  #renewedUntil: EpochMs = NEVER;
  #renewalReportedAt: EpochMs = NEVER;
  /** The tickets of the queue slots that the next lease request renews. */
  #runningTickets: Set<string> | undefined;
  /** True if the client gets no local allowance, for example because it is claimed. */
  readonly isAllowanceSuspended: (now: EpochMs) => boolean;
  readonly #usage: LocalUsage;
  readonly #blocks: BlockState;

  constructor(usage: LocalUsage, blocks: BlockState, isAllowanceSuspended: (now: EpochMs) => boolean) {
    this.isAllowanceSuspended = isAllowanceSuspended;
    this.#usage = usage;
    this.#blocks = blocks;
  }

  /**
   * Returns the unused lease: quota that the owner has granted, or that a lease request has declared to it.
   */
  getLeased(now: EpochMs): number {
    const reserved = this.getReserved(now);
    return this.leaseUntil > now ? Math.max(0, this.ceiling - this.#usage.spent - reserved) : 0;
  }

  /** True if the owner counts a lease that is neither spent nor reserved, whether or not it has expired. */
  hasUnreturnedLease(now: EpochMs): boolean {
    const reserved = this.getReserved(now);
    return this.ceiling - this.#usage.spent - reserved > 0;
  }

  /** Like `getLeased`, but 0 if the lease was granted under a higher limit than the one in force. */
  getSpendable(now: EpochMs): number {
    return isWithinLimit(this.leaseLimit, this.#blocks.getLimit(now)) ? this.getLeased(now) : 0;
  }

  /** Returns the cost that can be allowed without contacting the owner. */
  getAvailable(floor: number, now: EpochMs): number {
    const blocks = this.#blocks;
    if (blocks.isBanned(now) || blocks.isExhausted(now)) {
      return 0;
    }
    return Math.max(this.getSpendable(now), this.getLocalAllowance(floor, now));
  }

  getLocalAllowance(floor: number, now: EpochMs): number {
    if (
      this.isInFlight ||
      this.isAllowanceSuspended(now) ||
      this.#blocks.isExhausted(now) ||
      this.#blocks.calendar?.anchor !== undefined
    ) {
      return 0;
    }
    return Math.max(0, this.#blocks.limits.localAllowance - floor - this.getUsedOrReserved(now));
  }

  /**
   * Estimates the client's remaining quota across all isolates. Reservations are subtracted only under a
   * concurrency limit.
   */
  getRemaining(capacity: number, now: EpochMs): number {
    const reserved = this.#blocks.limits.rule.atOnce === true ? this.getReserved(now) : 0;
    return capacity - this.#usage.estimate.getUsed(now) - reserved;
  }

  /** Returns the cost allowed here in the last window, plus reservations. */
  getUsedOrReserved(now: EpochMs): number {
    return this.getReserved(now) + this.#usage.recent.used(now);
  }

  /**
   * Returns true if this isolate knows the client only from announcements. Evicting such a record costs
   * accuracy, but never breaks the maximum overshoot.
   */
  isAnnouncedOnly(now: EpochMs): boolean {
    return this.getReserved(now) === 0 && this.#usage.spent === 0;
  }

  /**
   * Returns true if the running totals have grown so large that a new record has to restart them at 0. That
   * waits until the owner knows all usage, unless the totals are about to become inexact.
   */
  shouldBeReplaced(now: EpochMs): boolean {
    if (this.#usage.spent < SPENT_MAX) {
      return false;
    }
    const isSettled =
      this.#usage.spent === this.#usage.confirmed && !this.isInFlight && this.getLeased(now) === 0;
    return isSettled || this.#usage.spent > 1.5 * SPENT_MAX;
  }

  scheduleReport(at: EpochMs): void {
    this.reportDueAt = soonest(this.reportDueAt, at);
  }

  // ── Reservations ──────────────────────────────────────────────────────────────────────────────

  /**
   * Returns until when local quota can be reserved. A reservation on a lease expires with the lease, because
   * the owner may then grant the same quota again.
   */
  getReservableUntil(cost: number, now: EpochMs): EpochMs {
    const until = after(now, WAIT_MAX);
    return cost <= this.getLeased(now) ? earlier(until, this.leaseUntil) : until;
  }

  /** Reserves cost for a request that other rules have yet to decide. */
  reserve(cost: number, until: EpochMs, isOpen: boolean, grant?: ChargedGrant): Reservation {
    return this.#undecided.add({ cost, until, onExpiry: "free", isOpen, grant, isExpired: false });
  }

  /**
   * Reserves cost that `on_failure` allowed while other rules decide. Otherwise all requests that wait for
   * those rules would fit at once. The reservation is never reported to the owner, because a rejection by
   * another rule would turn it into a lease.
   */
  reserveForFallback(cost: number, until: EpochMs): Reservation {
    return this.#fallback.add({ cost, until, onExpiry: "free", isOpen: true, isExpired: false });
  }

  /**
   * Reserves the cost of an allowed request until its response is known.
   * @param previous the request's earlier reservation, which this one replaces
   */
  reserveUntilResponse(
    cost: number,
    until: EpochMs,
    onExpiry: Reservation["onExpiry"],
    previous?: Reservation,
  ): Reservation {
    if (previous !== undefined && !this.#undecided.release(previous)) {
      this.#fallback.release(previous);
    }
    return this.#awaitingResponse.add({ cost, until, onExpiry, isOpen: true, isExpired: false });
  }

  /**
   * Called while a request is still running, so that its reservation is not charged in place of its real
   * cost. A reservation that expires without a charge keeps its expiry, because its request no longer counts
   * by then.
   */
  renew(reservation: Reservation, now: EpochMs): void {
    this.#renewedUntil = after(now, RESPONSE_TIME_MAX);
    if (reservation.onExpiry === "charge") {
      reservation.until = this.#renewedUntil;
    }
    // This schedules the report of a reservation that has expired.
    this.getReserved(now);
  }

  /** Schedules a report that a request is still running. Otherwise the owner counts its reservation as spent. */
  reportRunning({ ticket, until, onExpiry }: Reservation, now: EpochMs): void {
    if (ticket !== undefined) {
      this.#runningTickets = (this.#runningTickets ?? new Set()).add(ticket);
      this.scheduleReport(now);
    }

    const isKnownToOwner = this.ceiling > 0 && until > now;
    // A reservation that expires without a charge keeps its expiry, so a report would change nothing.
    const isRenewable = onExpiry === "charge";
    const wasJustReported = after(this.#renewalReportedAt, RENEWAL_GAP_MIN) > now;
    if (!isKnownToOwner || !isRenewable || wasJustReported) {
      return;
    }

    this.#renewalReportedAt = now;
    this.scheduleReport(now);
  }

  /** Returns the fields of a new lease request that say how long the owner keeps this isolate's reservations. */
  takeRenewal(now: EpochMs): Pick<LeaseRequest, "keptMs" | "running"> | undefined {
    const tickets = this.#runningTickets;
    this.#runningTickets = undefined;
    if (tickets !== undefined) {
      return { running: [...tickets] };
    }
    // The slot of an undecided request has no expiry yet.
    if (this.#blocks.limits.rule.atOnce !== true || this.getReserved(now) === 0 || this.#undecided.cost > 0) {
      return undefined;
    }
    return { keptMs: between(now, this.#awaitingResponse.lastExpiry) };
  }

  /** True if quota is reserved for a request that waits for its response. */
  get hasRunningRequests(): boolean {
    return this.#awaitingResponse.cost > 0;
  }

  /** Ends a reservation, and returns what it was waiting for. Returns `undefined` if it has expired or ended before. */
  release(reservation: Reservation, now: EpochMs): "fallback" | "rules" | "response" | undefined {
    if (this.#fallback.release(reservation)) {
      return "fallback";
    }
    this.getReserved(now);
    if (this.#undecided.release(reservation)) {
      return "rules";
    }
    return this.#awaitingResponse.release(reservation) ? "response" : undefined;
  }

  /** Returns true if this record has reservations, which would be lost with it. */
  hasReservations(now: EpochMs): boolean {
    return this.getReserved(now) + this.getFallbackReserved(now) > 0 || this.#renewedUntil > now;
  }

  /** Returns the reserved cost that may still be released. */
  getOpenReserved(now: EpochMs): number {
    return this.getReserved(now) > 0 ? this.#undecided.open + this.#awaitingResponse.open : 0;
  }

  getFallbackReserved(now: EpochMs): number {
    this.#fallback.expire(now);
    return this.#fallback.cost;
  }

  /**
   * Expires reservations and returns the reserved cost. There is no timer, so every read of the lease calls
   * this first.
   */
  getReserved(now: EpochMs): number {
    if (this.#reserved === 0) {
      return 0;
    }
    for (const reservation of [...this.#undecided.expire(now), ...this.#awaitingResponse.expire(now)]) {
      if (reservation.onExpiry === "free") {
        this.ceiling = Math.max(0, this.ceiling - reservation.cost);
      } else {
        this.#usage.add(reservation.cost, reservation.until);
      }
      const { grant } = reservation;
      if (grant !== undefined) {
        grant.released += reservation.cost;
      }
      // An owner counts a slot from the isolate's latest report, so it may not know that the slot has expired.
      if (this.ceiling > 0 || grant !== undefined || this.#blocks.limits.rule.atOnce) {
        this.scheduleReport(now);
      }
      // The limit may be exhausted only because the owner counts this cost.
      if (reservation.onExpiry === "free") {
        this.#blocks.invalidate(now);
      }
    }
    return this.#reserved;
  }

  get #reserved(): number {
    return this.#undecided.cost + this.#awaitingResponse.cost;
  }
}

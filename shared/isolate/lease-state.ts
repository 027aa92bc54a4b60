/**
 * One isolate's state for a client whose owner it has contacted or received an announcement from: what the
 * client has spent, and how much more it may spend here.
 *
 *    spent, confirmed              cost allowed here, and the part that a reply has confirmed; both only grow
 *    leaseLimit                    the limit under which the lease was granted; a request with a lower limit cannot use it
 *    recent                        when the cost of the last window was allowed
 *    ceiling, leaseUntil           the upper bound for `spent` set by the last lease request or reply, and its expiry
 *    undecided, awaitingResponse   cost reserved for requests that wait for other rules, or for their response
 *    fallback                      cost that `on_failure` allowed while other rules decide; reported once they have
 *    blocks                        the owner's state for the client: over its limit, banned, or local allowance suspended
 *    dueAt, refillAt               when the next report is due; when the owner may have more to grant
 *    isInFlight, shouldReturn      a lease request is in flight; the next one returns the unused lease
 *
 *    fits ─────────▶ `spend`; if the lease is low or the threshold is reached, send a lease request in the background
 *    does not fit ─▶ announced as over the limit? reject : send a lease request and wait ──▶ `onReply` or `onNoReply`
 *
 * An isolate has two sources of quota, and the larger one applies. A *lease* comes from the owner and lasts
 * at most one window. The *local allowance* needs no owner. It is threshold − 1 + grace, minus everything
 * that this isolate allowed in the last window from either source. The request that reaches the threshold
 * triggers a lease request. The grace, by default half the threshold, covers that request and those that
 * arrive before the reply, so that they do not wait.
 *
 * A lease request states a ceiling (its `credit` field). Until the reply arrives, the isolate allows nothing
 * beyond that ceiling, except through `on_failure`. A lost message adds latency but never breaks the maximum
 * overshoot: the next lease request repeats all totals, and the owner counts a lease until it learns how the
 * lease was used.
 */

import type { UsageEstimate } from "../algorithms/usage-estimate.ts";
import { type ClientCalendar, getCalendarWindow, getUsageExpiry } from "../calendar.ts";
import { isWithinLimit, type LimitValue, maxLimit } from "../protocol/limit.ts";
import {
  type Announcement,
  type GrantReply,
  type LeaseRequest,
  SHORT_WAIT_MAX,
} from "../protocol/messages.ts";
import { getLeaseTtl, isLongWindow } from "../rules/lease-limits.ts";
import { RESPONSE_TIME_MAX } from "../rules/response-cost.ts";
import type { Rule } from "../rules/rule.ts";
import { RecentSpending } from "../spending.ts";
import type { DurationMs, EpochMs } from "../time.ts";
import { after, between, durationMs, earlier, later, NEVER, soonest } from "../time.ts";
import { BlockState } from "./blocks.ts";
import type { LocalLimits } from "./local-limits.ts";
import { type Reservation, Reservations } from "./reservation.ts";
import { ACTIVE_TIMEOUT, WAIT_MAX } from "./timeouts.ts";

/**
 * A refill is requested when this fraction of the lease remains, and the remainder covers requests in the
 * meantime. Long windows have small leases and use a lower fraction. At one half, a client that loads pages
 * would cause more owner calls than it sends requests.
 */
export const REFILL_AT: number = 1 / 2;
export const REFILL_AT_LONG: number = 1 / 4;

/**
 * The minimum interval after a refill that granted nothing. Without it, a client near its limit would cause a
 * lease request for each unit that expires.
 */
export const REFILL_INTERVAL: DurationMs = durationMs(250);

/**
 * In long windows, a lease is returned once the client has been idle for this many of its usual request gaps,
 * clamped to the bounds below. An isolate can be evicted without notice, and the client would then lose the
 * leased quota for a whole window. In short windows this does not apply, because the lease would be granted
 * again constantly.
 */
export const IDLE_GAPS = 3;
export const IDLE_MIN: DurationMs = durationMs(500);
export const IDLE_MAX: DurationMs = durationMs(10_000);

/**
 * The number of timestamps that an isolate keeps for a client with a record. It is high so that reports to
 * the owner are exact.
 */
export const RECENT_SLOTS = 64;

/**
 * From this total on, a record takes no more leases and is replaced. Totals are exact below 2^53, which a client with the highest
 * limit reaches in 900 windows.
 */
const SPENT_MAX = 2 ** 52;

/**
 * What covered an allowed request.
 * - `leased`: a lease that the owner knows of.
 * - `reported`: the local allowance, reported to the owner immediately.
 * - `unreported`: the local allowance, not reported for now.
 */
export type QuotaSource = "leased" | "unreported" | "reported";

/** The result of checking a request's cost locally. */
export type Verdict = "fits" | "denied" | "needs-owner";

/** The part of a lease request that reports this isolate's usage. */
export type UsageSnapshot = Pick<
  LeaseRequest,
  "epochSeen" | "spent" | "confirmed" | "recent" | "kept" | "credit" | "refill"
>;

/** A client's identity and lease state. `Client` adds the sender, which reads both. */
export interface ClientState {
  /** The plan of the first request, if plans share the counter. `lease.limits` has the latest one. */
  readonly rule: Rule;
  /** The 128-bit key hash that names the owner. The first 64 bits are the tag. */
  readonly key: string;
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  label: string | undefined;
  /**
   * Identifies this record to the owner: the isolate's id, and a number that changes whenever the record is
   * recreated.
   */
  readonly source: string;
  /** The client's entry in the table, or −1 once the entry has been removed. */
  slot: number;
  readonly lease: LeaseState;
  /**
   * Returns the amount by which the client's local allowance is reduced because entries were evicted from its
   * set.
   */
  readonly floor: (now: EpochMs) => number;
}

const NO_LIMIT: LimitValue = { limit: 0, capacity: 0 };

export class LeaseState {
  readonly #recent: RecentSpending;
  /** `#spent` and `#ceiling` are totals over the lifetime of this record. */
  #spent = 0;
  #ceiling = 0;
  /** When the lease expires. */
  #leaseUntil: EpochMs = NEVER;
  #grantedAt: EpochMs = NEVER;
  #leaseLimit: LimitValue = NO_LIMIT;
  /**
   * The limit in force when the last lease request was sent. An owner of an older release does not report
   * which limit it applied.
   */
  #requestedLimit: LimitValue = NO_LIMIT;
  /** When a request last specified its limit; NEVER once the owner has received that limit. */
  #selectedAt: EpochMs = NEVER;
  /** An owner has replied, so the client's usage at other isolates is known. */
  hasReply = false;
  /** The part of `#spent` that a reply has confirmed. */
  #confirmed = 0;
  readonly #undecided = new Reservations();
  readonly #awaitingResponse = new Reservations();
  readonly #fallback = new Reservations();
  /** Until this time, a long request may still settle in this record, even if its reservation has expired. */
  #renewedUntil: EpochMs = NEVER;
  /**
   * True if the last lease request reported reservations. The owner then makes other requests wait for their
   * outcome.
   */
  #isReservedReported = false;
  /** True while a lease request is in flight. That request has committed this isolate to `#ceiling`. */
  #isInFlight = false;
  /**
   * True if the last lease request had `once` set. The owner then counts the grant as spent without a report.
   */
  #isOnce = false;
  /** A refill is requested when the remaining lease drops to this. */
  #lowWaterMark = 0;
  #usedAt: EpochMs = NEVER;
  /** A decaying maximum of the time between two requests. Each new request halves the previous value. */
  #gapMs: DurationMs = durationMs(0);
  /** When a background lease request is due, or NEVER. */
  #dueAt: EpochMs = NEVER;
  /** After a refill that granted nothing: when the owner may have quota again. */
  #refillAt: EpochMs = NEVER;
  /** True if the next lease request returns the unused lease. */
  #shouldReturn = false;
  /**
   * True if the owner has revoked the lease, because a request at another isolate is waiting for the quota.
   */
  isRevoked = false;
  readonly blocks: BlockState;
  claimedUntil: EpochMs = NEVER;
  /** The usage estimate behind the quota that is reported to the client. */
  readonly #estimate: UsageEstimate;

  /** @param tagLo the last 32 bits of the client's tag */
  constructor(limits: LocalLimits, tagLo = 0) {
    const { rule, algorithm } = limits;
    this.blocks = new BlockState(limits);
    // A token bucket can take longer than one window to refill.
    this.#recent = new RecentSpending(rule.window, RECENT_SLOTS, algorithm.refillsEvenly, rule.calendar);
    const windows =
      rule.calendar === undefined
        ? limits
        : {
            rule,
            limit: limits.limit,
            getWindowEnd: (_: number, at: EpochMs) =>
              getCalendarWindow(this.blocks.calendar as ClientCalendar, at).end,
          };
    this.#estimate = algorithm.createEstimate(windows, tagLo, this.#recent, (now) =>
      this.blocks.getLimit(now),
    );
  }

  /**
   * The rule and limit of the request that is being decided, or else of the client's latest request in this
   * isolate. All methods use it.
   */
  get limits(): LocalLimits {
    return this.blocks.limits;
  }

  set limits(limits: LocalLimits) {
    this.blocks.limits = limits;
  }

  /** Selects the limits of the request that is being decided. */
  select(limits: LocalLimits, now: EpochMs): void {
    this.blocks.limits = limits;
    this.#selectedAt = now;
    if (limits.anchored !== undefined && !this.hasReply) this.#setCalendar(limits.anchored);
  }

  #setCalendar(calendar: ClientCalendar | undefined): void {
    this.blocks.calendar = calendar;
    this.#recent.calendar = calendar;
  }

  /**
   * Returns true if the running totals have grown so large that a new record has to restart them at 0. That waits until the owner
   * knows all usage, unless the totals are about to become inexact.
   */
  shouldBeReplaced(now: EpochMs): boolean {
    if (this.#spent < SPENT_MAX) return false;
    const isSettled = this.#spent === this.#confirmed && !this.#isInFlight && this.getLeased(now) === 0;
    return isSettled || this.#spent > 1.5 * SPENT_MAX;
  }

  /**
   * Returns true if a recent request specified its limit, and no reply has confirmed that the owner received
   * it.
   */
  hasNewLimit(now: EpochMs): boolean {
    return between(this.#selectedAt, now) < ACTIVE_TIMEOUT;
  }

  /**
   * Called when a rule change starts or ends. The change may have lifted an automatic ban, so the owner has
   * to confirm any block.
   */
  onRuleChange(now: EpochMs): void {
    this.blocks.invalidate(now);
    this.#returnUnusableLease(now);
  }

  /** Returns a lease that was granted under a higher limit than the one in force, so that other isolates need not wait for it. */
  #returnUnusableLease(now: EpochMs): void {
    if (this.getLeased(now) === this.#getSpendable(now)) return;
    this.#ceiling = this.#getReserved(now) + this.#spent;
    this.#scheduleReturn(now);
  }

  /** Adds usage from before this record was created. */
  importUsage(cost: number, at: EpochMs): void {
    this.#add(cost, at);
    this.#usedAt = at;
  }

  // ── Deciding ──────────────────────────────────────────────────────────────────────────────────

  /**
   * Checks whether a cost fits locally, is rejected by a cached block, or has to be decided by the owner.
   * @param floor what the client may have spent here before its entry was evicted; the local allowance is
   *   reduced by this amount
   */
  check(cost: number, floor: number, now: EpochMs): Verdict {
    if (cost <= this.getAvailable(floor, now)) return "fits";
    // Announcements arrive with a delay, so a block may end slightly earlier than recorded. Near its end, the
    // owner decides.
    return this.blocks.getBlockedUntil(now, cost) > after(now, SHORT_WAIT_MAX) ? "denied" : "needs-owner";
  }

  /**
   * Called after a local rejection. If a cached block caused it, rather than a cost above the capacity, this
   * schedules a revalidation when one is due.
   */
  onLocalDenial(cost: number, now: EpochMs): void {
    const isBlocked = this.blocks.getBlockedUntil(now, cost) !== NEVER;
    if (isBlocked && !this.#isInFlight && this.blocks.needsRevalidation(now)) this.#scheduleReport(now);
  }

  /**
   * Counts a cost as allowed, and schedules a report to the owner if one is needed. Returns what covered the
   * cost.
   */
  spend(cost: number, now: EpochMs): QuotaSource {
    const wasLeased = cost <= this.getLeased(now);
    const isFirst = this.#isFirst;
    const gapMs = this.#usedAt === NEVER ? 0 : between(this.#usedAt, now);
    this.#gapMs = durationMs(Math.max(gapMs, Math.floor(this.#gapMs / 2)));
    this.#usedAt = now;
    this.#add(cost, now);
    if (wasLeased && isFirst && this.#isOnce) {
      this.#confirm(this.#spent, now);
      return "leased";
    }
    const isDue = wasLeased ? isFirst || this.#isLow(now) : this.#mustReport(now);
    // In a long window, the first request is reported only after ACTIVE_TIMEOUT. The client is inactive by
    // then, so the owner grants no lease for it.
    if (isDue)
      this.#scheduleReport(
        wasLeased ? after(now, isFirst ? ACTIVE_TIMEOUT : this.limits.reportDelayMs) : now,
      );
    return wasLeased ? "leased" : isDue ? "reported" : "unreported";
  }

  #add(cost: number, at: EpochMs): void {
    this.#spent += cost;
    this.#recent.add(cost, at);
    this.#estimate.spend(cost, at);
    this.blocks.clearDenials();
  }

  /** Records that the owner has counted `spent`, which is everything that was allowed up to `until`. */
  #confirm(spent: number, until: EpochMs): void {
    this.#confirmed = Math.max(this.#confirmed, spent);
    this.#recent.markReported(until);
  }

  /**
   * True before a client's first request in a long window. Most such clients never return, so that request
   * takes no lease, which would only have to be returned.
   */
  get #isFirst(): boolean {
    return this.#usedAt === NEVER && isLongWindow(this.limits.rule.window);
  }

  #isLow(now: EpochMs): boolean {
    // The owner has nothing to grant before `#refillAt`. It needs no earlier report, because it already
    // counts what it has granted.
    if (this.#refillAt > now) return false;
    // Also renew a lease that is about to expire. Otherwise a steady client would wait for the owner once per
    // window.
    const isHalfOver = between(now, this.#leaseUntil) < between(this.#grantedAt, this.#leaseUntil) / 2;
    return this.getLeased(now) <= this.#lowWaterMark || isHalfOver;
  }

  /**
   * Returns true if use of the local allowance must be reported: the client is claimed, or has reached the
   * threshold in this isolate.
   */
  #mustReport(now: EpochMs): boolean {
    return this.claimedUntil > now || this.#recent.used(now) > this.limits.reportThreshold;
  }

  #scheduleReport(at: EpochMs): void {
    this.#dueAt = soonest(this.#dueAt, at);
  }

  /** Returns when a background lease request is due, or NEVER. */
  getReportDueAt(now: EpochMs): EpochMs {
    const refillAt =
      this.#refillAt > now || (this.#refillAt !== NEVER && this.#needsRefill(now)) ? this.#refillAt : NEVER;
    return soonest(soonest(this.#dueAt, refillAt), this.#getIdleAt(now));
  }

  /**
   * An idle client needs no new lease. But the owner counts its last grants until it learns when they were
   * used, so unconfirmed usage is still reported.
   */
  #needsRefill(now: EpochMs): boolean {
    return this.getLeased(now) === 0 && (!this.#isInactive(now) || this.#spent > this.#confirmed);
  }

  #isInactive(now: EpochMs): boolean {
    return between(this.#usedAt, now) >= ACTIVE_TIMEOUT;
  }

  /**
   * Returns when an idle lease is due to be returned. Returns NEVER if there is no lease, or if it expires
   * soon enough anyway.
   */
  #getIdleAt(now: EpochMs): EpochMs {
    const reserved = this.#getReserved(now);
    if (this.#isInFlight || this.#ceiling - this.#spent - reserved <= 0) return NEVER;
    const isLong = isLongWindow(this.limits.rule.window);
    const idleMs = isLong ? Math.min(IDLE_MAX, Math.max(IDLE_MIN, IDLE_GAPS * this.#gapMs)) : IDLE_MAX;
    const idleAt = after(later(this.#usedAt, this.#grantedAt), durationMs(idleMs));
    // Without a report, the owner charges a token bucket for everything that may have been spent.
    if (this.limits.algorithm.refillsEvenly) return earlier(idleAt, this.#leaseUntil);
    return isLong ? idleAt : NEVER;
  }

  /**
   * Returns the unused lease: quota that the owner has granted, or that a lease request has declared to it.
   */
  getLeased(now: EpochMs): number {
    const reserved = this.#getReserved(now);
    return this.#leaseUntil > now ? Math.max(0, this.#ceiling - this.#spent - reserved) : 0;
  }

  /** Like `getLeased`, but 0 if the lease was granted under a higher limit than the one in force. */
  #getSpendable(now: EpochMs): number {
    return isWithinLimit(this.#leaseLimit, this.blocks.getLimit(now)) ? this.getLeased(now) : 0;
  }

  /** Returns the cost that can be allowed without contacting the owner. */
  getAvailable(floor: number, now: EpochMs): number {
    return this.blocks.isBanned(now)
      ? 0
      : Math.max(this.#getSpendable(now), this.#getLocalAllowance(floor, now));
  }

  #getLocalAllowance(floor: number, now: EpochMs): number {
    if (
      this.#isInFlight ||
      this.blocks.ownerRequiredUntil > now ||
      this.blocks.calendar?.anchor !== undefined
    )
      return 0;
    return Math.max(0, this.limits.localAllowance - floor - this.getUsedOrReserved(now));
  }

  /**
   * Estimates the client's remaining quota across all isolates. Reservations are subtracted only under a
   * concurrency limit.
   */
  getRemaining(capacity: number, now: EpochMs): number {
    const reserved = this.limits.rule.atOnce === true ? this.#getReserved(now) : 0;
    return capacity - this.#estimate.getUsed(now) - reserved;
  }

  /** Estimates when the full quota is available again. */
  getResetAt(now: EpochMs): EpochMs {
    return this.#estimate.getResetAt(now);
  }

  /** Returns until when this record holds state that a new record would lack. */
  knownUntil(now: EpochMs): EpochMs {
    const used = this.getUsedOrReserved(now) > 0 ? after(this.#usedAt, this.limits.rule.window) : NEVER;
    return [this.#leaseUntil, this.claimedUntil, this.blocks.knownUntil].reduce(later, used);
  }

  /**
   * Returns true if this isolate knows the client only from announcements. Evicting such a record costs
   * accuracy, but never breaks the maximum overshoot.
   */
  isAnnouncedOnly(now: EpochMs): boolean {
    return this.#getReserved(now) === 0 && this.#spent === 0;
  }

  /** Returns the cost allowed here in the last window, plus reservations. */
  getUsedOrReserved(now: EpochMs): number {
    return this.#getReserved(now) + this.#recent.used(now);
  }

  // ── Reservations ──────────────────────────────────────────────────────────────────────────────

  /**
   * Returns until when local quota can be reserved. A reservation on a lease expires with the lease, because
   * the owner may then grant the same quota again.
   */
  getReservableUntil(cost: number, now: EpochMs): EpochMs {
    const until = after(now, WAIT_MAX);
    return cost <= this.getLeased(now) ? earlier(until, this.#leaseUntil) : until;
  }

  /** Reserves cost for a request that other rules have yet to decide. */
  reserve(cost: number, until: EpochMs, isOpen = false): Reservation {
    return this.#undecided.add({ cost, until, onExpiry: "free", isOpen, isExpired: false });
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
    if (previous !== undefined && !this.#undecided.release(previous)) this.#fallback.release(previous);
    return this.#awaitingResponse.add({ cost, until, onExpiry, isOpen: true, isExpired: false });
  }

  /**
   * Called while a request is still running, so that its reservation is not charged in place of its real cost. A reservation that
   * expires without a charge keeps its expiry, because its request no longer counts by then.
   */
  renew(reservation: Reservation, now: EpochMs): void {
    this.#renewedUntil = after(now, RESPONSE_TIME_MAX);
    if (reservation.onExpiry === "charge") reservation.until = this.#renewedUntil;
  }

  /**
   * Settles a reservation once its request is decided or has a response: `cost` is spent, and the rest is
   * released. If the reservation has expired, this adds only what was not charged on expiry. A repeated call
   * does nothing. Returns true if cost was spent and is not reported to the owner for now.
   */
  settle(reservation: Reservation, cost: number, now: EpochMs): boolean {
    if (this.#fallback.release(reservation)) return cost > 0 && this.spend(cost, now) === "unreported";
    this.#getReserved(now);
    const isUndecided = this.#undecided.release(reservation);
    if (!isUndecided && !this.#awaitingResponse.release(reservation)) {
      const extra = reservation.isExpired
        ? cost - (reservation.onExpiry === "charge" ? reservation.cost : 0)
        : 0;
      reservation.isExpired = false;
      return extra > 0 && this.spend(extra, now) === "unreported";
    }
    const isUnreported = cost > 0 && this.spend(cost, now) === "unreported";
    // The owner assumes that its grant was spent. A report for every request under several rules would double
    // the owner's calls.
    const isAsExpected = isUndecided && cost > 0 && !(reservation.isOpen && this.#isReservedReported);
    if (this.#ceiling === 0 || isAsExpected) return isUnreported;
    // Return the rest of the reservation to the owner immediately. If it stayed here as a lease, other
    // isolates that need it would have to wait for a revocation. The report also states what was spent, so
    // that no request waits for that either.
    this.#ceiling -= Math.max(0, reservation.cost - cost);
    this.#scheduleReport(now);
    return false;
  }

  /**
   * Called when the owner can no longer revoke the lease. Returns the lease, and reports what was spent and
   * when.
   */
  returnLease(now: EpochMs): void {
    if (this.getLeased(now) > 0 || (this.#ceiling > 0 && this.#spent > this.#confirmed))
      this.#scheduleReturn(now);
  }

  /** Returns true if this record has reservations, which would be lost with it. */
  hasReservations(now: EpochMs): boolean {
    return this.#getReserved(now) + this.getFallbackReserved(now) > 0 || this.#renewedUntil > now;
  }

  /** Returns the reserved cost that may still be released. */
  getOpenReserved(now: EpochMs): number {
    return this.#getReserved(now) > 0 ? this.#undecided.open + this.#awaitingResponse.open : 0;
  }

  getFallbackReserved(now: EpochMs): number {
    this.#fallback.expire(now);
    return this.#fallback.cost;
  }

  get #reserved(): number {
    return this.#undecided.cost + this.#awaitingResponse.cost;
  }

  /**
   * Expires reservations and returns the reserved cost. There is no timer, so every read of the lease calls
   * this first.
   */
  #getReserved(now: EpochMs): number {
    if (this.#reserved === 0) return 0;
    for (const reservation of [...this.#undecided.expire(now), ...this.#awaitingResponse.expire(now)]) {
      if (reservation.onExpiry === "free") this.#ceiling = Math.max(0, this.#ceiling - reservation.cost);
      else this.#add(reservation.cost, reservation.until);
      if (this.#ceiling > 0 || this.#isOnce) this.#scheduleReport(now);
      // The limit may be exhausted only because the owner counts this cost.
      if (reservation.onExpiry === "free") this.blocks.invalidate(now);
    }
    return this.#reserved;
  }

  #scheduleReturn(now: EpochMs): void {
    this.#shouldReturn = true;
    this.#scheduleReport(now);
  }

  // ── Messages to and from the owner ────────────────────────────────────────────────────────────

  /**
   * Builds the usage part of a lease request, and commits this isolate to its ceiling (`credit`) until the
   * reply arrives.
   * @param hasWaiters true if requests are waiting. The unused lease cannot cover them, so it is returned and
   *   counts towards the new grant.
   * @param floor as for `check`
   */
  startLeaseRequest(hasWaiters: boolean, now: EpochMs, floor = 0): UsageSnapshot {
    const idleAt = this.#getIdleAt(now);
    if (idleAt !== NEVER && idleAt <= now) this.#shouldReturn = true;
    const kept = this.#getReserved(now);
    const leased = this.#getSpendable(now);
    const localAllowance = this.#getLocalAllowance(floor, now);
    const unused = hasWaiters || this.#shouldReturn ? 0 : Math.max(leased, localAllowance);
    const isNew = unused > leased || (kept > 0 && this.#leaseUntil <= now);
    if (isNew) {
      const { window } = this.limits.rule;
      const expiry = getUsageExpiry({ window, calendar: this.blocks.calendar }, now);
      this.#leaseUntil = after(now, getLeaseTtl(window, between(now, expiry)));
    }
    this.#ceiling = this.#spent + kept + unused;
    const { limit, capacity } = this.blocks.getLimit(now);
    this.#requestedLimit = { limit, capacity };
    if (unused > leased) this.#leaseLimit = this.#requestedLimit;
    else if (unused === 0) this.#leaseLimit = NO_LIMIT;
    const refill =
      !this.#shouldReturn && this.#spent < SPENT_MAX && !(hasWaiters ? this.#isFirst : this.#isInactive(now));
    this.#shouldReturn = false;
    this.isRevoked = false;
    this.#dueAt = NEVER;
    this.#refillAt = NEVER;
    this.#isInFlight = true;
    this.#isOnce = false;
    this.#isReservedReported = kept > 0;
    this.blocks.expireOwnerVersion(now);
    return this.getUsage(now, kept, refill);
  }

  /** Returns the usage part of a lease request, and changes nothing. */
  getUsage(now: EpochMs, kept = 0, refill = false): UsageSnapshot {
    return {
      epochSeen: this.blocks.epoch,
      spent: this.#spent,
      confirmed: this.#confirmed,
      recent: this.#recent
        .list(now)
        .map(({ at, cost }) => ({ agoMs: durationMs(Math.max(0, between(at, now))), cost })),
      kept,
      credit: this.#ceiling,
      refill,
    };
  }

  /**
   * Applies the lease and the block state from a reply. Returns the amount that is available to the waiting
   * requests. The caller must reserve it for them before any other request is decided.
   */
  onReply(
    { spent, kept, credit, codeLimit, once = false }: LeaseRequest,
    reply: GrantReply,
    sentAt: EpochMs,
    now: EpochMs,
  ): number {
    this.#isInFlight = false;
    this.#isOnce = once;
    this.#confirm(spent, sentAt);
    // The reply still includes what was released while the lease request was in flight. That quota may have been granted
    // under a higher limit, so it must not become a lease.
    const released = credit - this.#ceiling;
    this.#ceiling = Math.max(0, reply.credit - released);
    this.#leaseUntil = after(sentAt, reply.creditMs);
    this.#grantedAt = now;
    this.hasReply = true;
    this.#setCalendar(reply.calendar ?? this.limits.rule.calendar);
    if (this.#selectedAt <= sentAt) this.#selectedAt = NEVER;
    const { limit, quota = limit === undefined ? this.#requestedLimit : { limit, capacity: limit } } = reply;
    // The new lease includes the part of the previous lease that the lease request retained.
    this.#leaseLimit = maxLimit(this.#leaseLimit, quota);
    if (this.limits.requestLimit === "unknown" && codeLimit === undefined)
      this.limits = this.limits.forRequest("unknown", reply.codeLimit, now, this.limits.anchored);
    if (reply.sources !== undefined) this.limits.observe(reply.sources, now);
    const { resetMs, topUp } = reply;
    // The estimate derives the usage from `quota`, which does not include top-ups.
    const remaining = reply.remaining - (topUp?.amount ?? 0);
    this.#estimate.applyReport(
      { remaining, quota, resetAt: after(now, resetMs), since: this.#spent - spent },
      now,
    );
    // The limit can be exhausted before any request is rejected. Isolates do not reject locally in that state
    // (`Announcement.undenied`). The next request goes to the owner, which rejects it and announces the block.
    const isDenied = reply.retryMs.some((ms) => ms > 0);
    this.blocks.applyNotice(reply, sentAt, isDenied, now);
    if (reply.moreMs !== undefined)
      this.#refillAt = after(now, durationMs(Math.max(reply.moreMs, REFILL_INTERVAL)));
    return reply.credit - spent - kept;
  }

  /**
   * Sets the level at which the next refill is due. Call this after the waiting requests have reserved their
   * part.
   */
  updateLowWaterMark(now: EpochMs): void {
    const fraction = isLongWindow(this.limits.rule.window) ? REFILL_AT_LONG : REFILL_AT;
    this.#lowWaterMark = Math.floor(this.getLeased(now) * fraction);
  }

  /** Returns the time of the oldest recorded usage, or `now` if there is none. */
  getFirstUsedAt(now: EpochMs): EpochMs {
    const first = this.#recent.list(now).at(-1);
    return first === undefined ? now : after(first.at, durationMs(-(first.spanMs ?? 0)));
  }

  /** Called when a lease request or its reply was lost. The next lease request repeats all totals. */
  onNoReply(): void {
    this.#isInFlight = false;
  }

  /**
   * Applies an announcement from the owner.
   * @param isRevoked true if the owner asks this isolate to return its lease
   * @param delayMs how long to delay a report, so that a claim does not make all isolates call the owner at
   *   once
   */
  onAnnouncement(announcement: Announcement, isRevoked: boolean, delayMs: DurationMs, now: EpochMs): void {
    if (announcement.sources !== undefined) this.limits.observe(announcement.sources, now);
    const isReleased = announcement.released === true && !this.blocks.isDuplicate(announcement);
    this.blocks.applyNotice(announcement, now, announcement.undenied !== true, now);
    // An override may have been lowered or removed.
    this.#returnUnusableLease(now);
    this.claimedUntil = later(this.claimedUntil, after(now, announcement.claimedMs));
    // After a counter reset, the owner no longer counts its earlier grants and has to learn when they are
    // spent. The last report may have been deferred until `#refillAt`.
    const isReportRequested = announcement.tell === true || (isReleased && this.#refillAt > now);
    if (isReleased) {
      this.#refillAt = NEVER;
      const quota = this.blocks.getLimit(now);
      this.#estimate.applyReport({ remaining: quota.capacity, quota, resetAt: now, since: 0 }, now);
    }
    if (isRevoked) {
      this.isRevoked = true;
      this.#scheduleReturn(now);
    }
    // Report if the local allowance covered more than the owner knows of. The owner knows of everything up to
    // `#ceiling` while the lease lasts, and only of `#confirmed` after that.
    else if (
      !announcement.passive &&
      this.#spent > (this.#leaseUntil > now && !isReportRequested ? this.#ceiling : this.#confirmed)
    )
      this.#scheduleReport(after(now, delayMs));
  }
}

/**
 * One isolate's state for a client whose owner it has contacted or received an announcement from. This file decides
 * when to contact the owner, and applies the owner's messages to the three parts of that state:
 *
 *    usage     what the client has spent here (`local-usage.ts`)
 *    balance   how much more it may spend here, and the reservations (`lease-balance.ts`)
 *    blocks    the owner's state for the client: over its limit, banned, or local allowance suspended (`blocks.ts`)
 *
 *    fits ─────────▶ `spend`; if the lease is low or the threshold is reached, send a lease request in the background
 *    does not fit ─▶ announced as over the limit? reject : send a lease request and wait ──▶ `onReply` or `onNoReply`
 *
 * A lease request states a ceiling (its `credit` field). Until the reply arrives, the isolate allows nothing
 * beyond that ceiling, except through `on_failure`. A lost message adds latency but never breaks the maximum
 * overshoot: the next lease request repeats all totals, and the owner counts a lease until it learns how the
 * lease was used.
 */

import { getUsageExpiry } from "../../calendar.ts";
import { maxLimit } from "../../protocol/limit.ts";
import type { Announcement, GrantReply, LeaseRequest } from "../../protocol/messages.ts";
import { getLeaseTtl, getMaxLeased, isLongWindow } from "../../rules/bounds/lease-limits.ts";
import { getDefaultHold } from "../../rules/costs/default-hold.ts";
import { dependsOnResponse } from "../../rules/costs/response-cost.ts";
import type { DurationMs, EpochMs } from "../../time.ts";
import { after, between, durationMs, earlier, later, NEVER, soonest } from "../../time.ts";
import { BlockState } from "../bans/blocks.ts";
import type { LocalLimits } from "../clients/local-limits.ts";
import { LocalUsage } from "../clients/local-usage.ts";
import type { DelayedUsage } from "../outages/delayed-usage.ts";
import { FallbackShare } from "../outages/fallback-share.ts";
import { ACTIVE_TIMEOUT } from "../timeouts.ts";
import type { ChargedGrant } from "./grant-ledger.ts";
import { LeaseBalance, NO_LIMIT, SPENT_MAX } from "./lease-balance.ts";
import { Pace } from "./pace.ts";
import type { Reservation } from "./reservation.ts";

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
 * but at least for IDLE_MIN and at most for half of the lease's lifetime. An isolate can be evicted without
 * notice, and the client would then lose the leased quota for a whole window. In short windows only a token
 * bucket's lease is returned, after IDLE_MAX, because other leases expire soon anyway.
 */
export const IDLE_GAPS = 16;
export const IDLE_MIN: DurationMs = durationMs(500);
export const IDLE_MAX: DurationMs = durationMs(10_000);

/**
 * Under a cutoff, the isolates together send an owner about this many requests of one client per second before they take
 * leases. The lower number applies once the owner has reported a high load.
 */
const UNLEASED_PER_SECOND = 100;
const UNLEASED_PER_SECOND_BUSY = 10;

/**
 * What covered an allowed request.
 * - `leased`: a lease that the owner knows of.
 * - `reported`: the local allowance, reported to the owner immediately.
 * - `unreported`: the local allowance, not reported for now.
 */
export type QuotaSource = "leased" | "unreported" | "reported";

/** The result of checking a request's cost locally. */
export type LocalVerdict = "fits" | "denied" | "needs-owner";

/** The part of a lease request that reports this isolate's usage. */
export type UsageSnapshot = Pick<
  LeaseRequest,
  "epochSeen" | "spent" | "confirmed" | "recent" | "kept" | "credit" | "refill" | "leaseMax"
>;

/** Returns about how long a lease is used. In a long window it is renewed or returned after half of its lifetime. */
const getLeaseHorizon = (window: DurationMs): DurationMs =>
  isLongWindow(window) ? durationMs(Math.floor(getLeaseTtl(window, window, true) / 2)) : window;

export class LeaseState {
  readonly blocks: BlockState;
  readonly usage: LocalUsage;
  readonly balance: LeaseBalance;
  #grantedAt: EpochMs = NEVER;
  /** When a request last specified its limit; NEVER once the owner has received that limit. */
  #selectedAt: EpochMs = NEVER;
  /** An owner has replied, so the client's usage at other isolates is known. */
  hasReply = false;
  /** True if the isolate knew of a claim when it sent the latest lease request, and the one that has the latest reply. */
  #isAskingUnderClaim = false;
  #isReplyUnderClaim = false;
  /** True from a reply until an announcement shows that quota has become free early, as after a refund. */
  isEstimateValid = false;
  /** The usage in the latest reply, minus the total that this isolate had spent when it asked. */
  usedOffset: number | undefined;
  /** Few clients ever need these, so they are created on demand. */
  fallback: FallbackShare | undefined;
  delayed: DelayedUsage | undefined;
  /**
   * True if the last lease request reported reservations. The owner then makes other requests wait for their
   * outcome.
   */
  #isReservedReported = false;
  /** True if the last reply left a lease, from which running requests reserve without the owner's knowledge. */
  #mayReserveLease = false;
  /** A refill is requested when the remaining lease drops to this. */
  #lowWaterMark = 0;
  #usedAt: EpochMs = NEVER;
  /** A decaying maximum of the time between two requests. Each new request halves the previous value. */
  #gapMs: DurationMs = durationMs(0);
  /** After a refill that granted nothing: when the owner may have quota again. */
  #refillAt: EpochMs = NEVER;
  /** True if the next lease request returns the unused lease. */
  #shouldReturn = false;
  /**
   * True if the owner has revoked the lease, because a request at another isolate is waiting for the quota.
   */
  isRevoked = false;
  readonly #pace: Pace;
  /** The pace in this isolate, in requests per second, from which the owner needs the relief of a lease. */
  #hotPace = UNLEASED_PER_SECOND;
  /** False if the report that the lease was spent can wait, because the isolate expects no lease in return. */
  #isReportUrgent = false;

  /**
   * @param tagLo the last 32 bits of the client's tag
   * @param leaseAfter replaces LEASE_AFTER
   * @param isAllowanceSuspended by default, only the owner's last notice counts
   */
  constructor(
    limits: LocalLimits,
    tagLo = 0,
    leaseAfter?: number,
    isAllowanceSuspended = (now: EpochMs): boolean => this.blocks.allowanceSuspendedUntil > now,
  ) {
    this.blocks = new BlockState(limits);
    this.usage = new LocalUsage(this.blocks, tagLo);
    this.balance = new LeaseBalance(this.usage, this.blocks, isAllowanceSuspended);
    this.#pace = new Pace(getLeaseHorizon(limits.rule.window), leaseAfter);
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
    if (limits.anchored !== undefined && !this.hasReply) {
      this.usage.setCalendar(limits.anchored);
    }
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
    this.#applyShare(undefined, now);
  }

  /**
   * Returns a lease that was granted under a higher limit than the one in force, so that other isolates need
   * not wait for it.
   */
  #returnUnusableLease(now: EpochMs): void {
    if (this.getLeased(now) !== this.balance.getSpendable(now)) {
      this.dropLease(now);
    }
  }

  /** Stops using the lease at once, and returns it. */
  dropLease(now: EpochMs): void {
    this.balance.ceiling = this.balance.getReserved(now) + this.usage.spent;
    this.scheduleReturn(now);
  }

  /** Adds usage from before this record was created. */
  importUsage(cost: number, at: EpochMs): void {
    this.usage.add(cost, at);
    this.#usedAt = at;
  }

  // ── Deciding ──────────────────────────────────────────────────────────────────────────────────

  /**
   * Checks whether a cost fits locally, is rejected by a cached block, or has to be decided by the owner.
   * @param floor what the client may have spent here before its entry was evicted; the local allowance is
   *   reduced by this amount
   */
  check(cost: number, floor: number, now: EpochMs): LocalVerdict {
    if (cost <= this.balance.getAvailable(floor, now)) {
      return "fits";
    }
    // The owner may have taken this isolate's lease for lost. Returning it then frees quota.
    if (cost <= this.balance.getSpendable(now) && !this.blocks.isBanned(now)) {
      return "needs-owner";
    }
    return this.blocks.rejects(now, cost) ? "denied" : "needs-owner";
  }

  /** Returns the default hold of a request, by what this isolate knows of the client. */
  estimateHold(max: number, now: EpochMs): number {
    const { blocks, balance } = this;
    const { limit, capacity } = blocks.getLimit(now);
    const remaining = balance.getRemaining(capacity + blocks.getTopUp(now), now);
    // An estimate that is too low must not spread a lease over many requests.
    return getDefaultHold(max, limit, blocks.isExhausted(now) ? 0 : Math.max(remaining, this.getLeased(now)));
  }

  /**
   * Called after a local rejection. If a cached block caused it, rather than a cost above the capacity, this
   * schedules a revalidation when one is due.
   */
  onLocalDenial(cost: number, now: EpochMs): void {
    const isBlocked = this.blocks.getBlockedUntil(now, cost) !== NEVER;
    if (isBlocked) {
      this.fallback?.recordBlocked(cost, now);
    }
    if (isBlocked && !this.balance.isInFlight && this.blocks.needsRevalidation(now)) {
      this.balance.scheduleReport(now);
    }
  }

  /**
   * Counts a cost as allowed, and schedules a report to the owner if one is needed. Returns what covered the
   * cost.
   * @param isCharged true if the owner has charged the cost when it granted it
   */
  spend(cost: number, now: EpochMs, isCharged = false): QuotaSource {
    const wasLeased = cost <= this.getLeased(now);
    const gapMs = this.#usedAt === NEVER ? 0 : between(this.#usedAt, now);
    this.#gapMs = durationMs(Math.max(gapMs, Math.floor(this.#gapMs / 2)));
    this.#usedAt = now;
    this.usage.add(cost, now);
    this.#pace.record(cost, now);
    if (isCharged) {
      this.usage.confirmCharge(cost, now);
      return "leased";
    }
    const isDue = wasLeased ? this.#isLow(now) : this.#mustReport(now);
    const isUrgent = !wasLeased || this.#isReportUrgent;
    if (isDue) {
      this.balance.scheduleReport(isUrgent ? now : after(now, this.limits.reportDelayMs));
    }
    return wasLeased ? "leased" : isDue ? "reported" : "unreported";
  }

  #isLow(now: EpochMs): boolean {
    // The owner has nothing to grant before `#refillAt`. It needs no earlier report, because it already
    // counts what it has granted.
    if (this.#refillAt > now) {
      return false;
    }
    // Also renew a lease that is about to expire. Otherwise a steady client would wait for the owner once per
    // window.
    const isHalfOver =
      between(now, this.balance.leaseUntil) < between(this.#grantedAt, this.balance.leaseUntil) / 2;
    return this.getLeased(now) <= this.#lowWaterMark || isHalfOver;
  }

  /**
   * Returns true if use of the local allowance must be reported: the client is claimed, or has reached the
   * threshold in this isolate.
   */
  #mustReport(now: EpochMs): boolean {
    return (
      this.balance.isAllowanceSuspended(now) || this.usage.recent.used(now) > this.limits.reportThreshold
    );
  }

  /** Returns when a background lease request is due, or NEVER. */
  getReportDueAt(now: EpochMs): EpochMs {
    const refillAt =
      this.#refillAt > now || (this.#refillAt !== NEVER && this.#needsRefill(now)) ? this.#refillAt : NEVER;
    return soonest(soonest(this.balance.reportDueAt, refillAt), this.#getIdleAt(now));
  }

  /**
   * An idle client needs no new lease. But the owner counts its last lease until it learns when that was
   * used, so unconfirmed usage is still reported.
   */
  #needsRefill(now: EpochMs): boolean {
    return this.getLeased(now) === 0 && (!this.#isInactive(now) || this.usage.spent > this.usage.confirmed);
  }

  #isInactive(now: EpochMs): boolean {
    return between(this.#usedAt, now) >= ACTIVE_TIMEOUT;
  }

  /**
   * Returns when an idle lease is due to be returned. Returns NEVER if there is no lease, or if it expires
   * soon enough anyway.
   */
  #getIdleAt(now: EpochMs): EpochMs {
    if (!this.balance.hasUnreturnedLease(now) || this.balance.isInFlight) {
      return NEVER;
    }
    const { window } = this.limits.rule;
    const isLong = isLongWindow(window);
    const idleMs = isLong
      ? Math.min(getLeaseHorizon(window), Math.max(IDLE_MIN, IDLE_GAPS * this.#gapMs))
      : IDLE_MAX;
    const idleAt = after(later(this.#usedAt, this.#grantedAt), durationMs(idleMs));
    // Without a report, the owner charges a token bucket for everything that may have been spent.
    return isLong || this.limits.algorithm.refillsEvenly ? earlier(idleAt, this.balance.leaseUntil) : NEVER;
  }

  /** True if the client is so fast that it could overload its owner without leases. */
  isHot(now: EpochMs): boolean {
    return this.#pace.getPerSecond(now) >= this.#hotPace;
  }

  /** Returns the unused lease. */
  getLeased(now: EpochMs): number {
    return this.balance.getLeased(now);
  }

  /**
   * True if the latest reply covers the client's usage at other isolates. They report their local allowances only after a
   * claim, so a claim ends an older estimate.
   */
  isEstimateCurrent(now: EpochMs): boolean {
    const isComplete = this.#isReplyUnderClaim || this.limits.localAllowance === 0;
    return this.hasReply && (isComplete || !this.balance.isAllowanceSuspended(now));
  }

  /** Returns until when this record holds state that a new record would lack. */
  knownUntil(now: EpochMs): EpochMs {
    const used =
      this.balance.getUsedOrReserved(now) > 0 ? after(this.#usedAt, this.limits.rule.window) : NEVER;
    return [this.balance.leaseUntil, this.blocks.knownUntil].reduce(later, used);
  }

  // ── Reservations ──────────────────────────────────────────────────────────────────────────────

  /** Reserves cost for a request that other rules have yet to decide. */
  reserve(cost: number, until: EpochMs, isOpen = false, grant?: ChargedGrant): Reservation {
    return this.balance.reserve(cost, until, isOpen, grant);
  }

  /** Keeps the reservation of a request that is still running. */
  renew(reservation: Reservation, now: EpochMs): void {
    this.balance.renew(reservation, now);
  }

  /**
   * Settles a reservation once its request is decided or has a response: `cost` is spent, and the rest is
   * released. If the reservation has expired, this adds only what was not charged on expiry. A repeated call
   * does nothing. Returns true if cost was spent and is not reported to the owner for now.
   */
  settle(reservation: Reservation, cost: number, now: EpochMs): boolean {
    const awaited = this.balance.release(reservation, now);
    if (awaited === undefined) {
      const extra = reservation.isExpired
        ? cost - (reservation.onExpiry === "charge" ? reservation.cost : 0)
        : 0;
      reservation.isExpired = false;
      return extra > 0 && this.spend(extra, now) === "unreported";
    }
    const { grant } = reservation;
    if (grant !== undefined) {
      grant.released += reservation.cost - cost;
    }
    // The limit may be exhausted only because the owner counts this grant.
    if (grant !== undefined && cost === 0) {
      this.blocks.invalidate(now);
    }
    const isUnreported = cost > 0 && this.spend(cost, now, grant !== undefined) === "unreported";
    // The owner assumes that its grant was spent. A report for every request under several rules would double
    // the owner's calls.
    const isAsExpected = awaited === "rules" && cost > 0 && !(reservation.isOpen && this.#isReservedReported);
    if (awaited === "fallback" || this.balance.ceiling === 0 || isAsExpected) {
      return isUnreported;
    }
    // Return the rest of the reservation to the owner immediately. If it stayed here as a lease, other
    // isolates that need it would have to wait for a revocation. The report also states what was spent, so
    // that no request waits for that either.
    this.balance.ceiling -= Math.max(0, reservation.cost - cost);
    this.balance.scheduleReport(now);
    return false;
  }

  /**
   * Called when the owner can no longer revoke the lease. Returns the lease, and reports what was spent and
   * when. Returns false if no lease and no usage counts any more. A lease request would then only create the
   * client's row again.
   */
  returnLease(now: EpochMs): boolean {
    const { balance, usage, limits } = this;
    const isLeaseDropped = after(balance.leaseUntil, limits.rule.window) <= now;
    if (isLeaseDropped) {
      return (
        balance.getUsedOrReserved(now) > 0 ||
        (limits.algorithm.refillsEvenly && usage.spent > usage.confirmed)
      );
    }
    if (this.getLeased(now) > 0 || (balance.ceiling > 0 && usage.spent > usage.confirmed)) {
      this.scheduleReturn(now);
    }
    // The owner would take reservations that have used up the lease for a lost lease.
    else if (this.#mayReserveLease && balance.hasRunningRequests) {
      this.scheduleReturn(now);
    }
    return true;
  }

  /** Makes the next lease request return the lease, and ask for no other. */
  scheduleReturn(now: EpochMs): void {
    this.#shouldReturn = true;
    this.balance.scheduleReport(now);
  }

  // ── Messages to and from the owner ────────────────────────────────────────────────────────────

  /**
   * Builds the usage part of a lease request, and commits this isolate to its ceiling (`credit`) until the
   * reply arrives.
   * @param want the costs of the waiting requests. The unused lease cannot cover them, so it is returned and counts
   *   towards the new grant.
   * @param floor as for `check`
   * @param leasableSince only a client with a request since this time gets a lease
   */
  startLeaseRequest(want: readonly number[], now: EpochMs, floor = 0, leasableSince = NEVER): UsageSnapshot {
    const { usage, balance } = this;
    const { window } = this.limits.rule;
    const hasWaiters = want.length > 0;
    const idleAt = this.#getIdleAt(now);
    if (idleAt !== NEVER && idleAt <= now) {
      this.#shouldReturn = true;
    }
    const mayLease = this.#usedAt >= leasableSince;
    const leaseMax = mayLease ? this.#chooseLease(want, now) : 0;
    if (leaseMax === 0) {
      this.#pace.onReturn();
    }
    // Until the reply arrives, the owner may assume the shorter lifetime.
    if (isLongWindow(window)) {
      balance.leaseUntil = earlier(balance.leaseUntil, after(now, getLeaseTtl(window, window)));
    }
    const kept = balance.getReserved(now);
    const leased = balance.getSpendable(now);
    // The owner counts a declared local allowance as a lease. For a client that may get no lease, returning it
    // would only cost another call and another row.
    const localAllowance = mayLease ? balance.getLocalAllowance(floor, now) : 0;
    // In a long window, a client that has become too slow for a lease returns it.
    const retained =
      leaseMax === 0 && isLongWindow(window) && leased > localAllowance
        ? 0
        : Math.max(leased, localAllowance);
    const unused = hasWaiters || this.#shouldReturn ? 0 : retained;
    const isNew = unused > leased || (kept > 0 && balance.leaseUntil <= now);
    if (isNew) {
      const expiry = getUsageExpiry({ window, calendar: this.blocks.calendar }, now);
      balance.leaseUntil = after(now, getLeaseTtl(window, between(now, expiry)));
    }
    balance.ceiling = usage.spent + kept + unused;
    if (unused > leased) {
      const { limit, capacity, unit } = this.blocks.getLimit(now);
      balance.leaseLimit = { limit, capacity, unit };
    } else if (unused === 0) {
      balance.leaseLimit = NO_LIMIT;
    }
    const refill = leaseMax > 0;
    this.#isReportUrgent = refill;
    this.#shouldReturn = false;
    this.isRevoked = false;
    balance.reportDueAt = NEVER;
    this.#refillAt = NEVER;
    balance.isInFlight = true;
    this.#isAskingUnderClaim = balance.isAllowanceSuspended(now);
    this.#isReservedReported = kept > 0;
    this.blocks.expireOwnerVersion(now);
    return { ...this.getUsage(now, kept, refill), ...(refill && { leaseMax }) };
  }

  /** Returns the size of the lease that the next lease request asks for, or 0 for none. */
  #chooseLease(want: readonly number[], now: EpochMs): number {
    if (this.#shouldReturn || this.usage.spent >= SPENT_MAX) {
      return 0;
    }
    if (want.length === 0 && this.#isInactive(now)) {
      return 0;
    }
    const { localAllowance, reportThreshold, rule } = this.limits;
    const { limit, capacity } = this.blocks.getLimit(now);
    const topUp = this.blocks.getTopUp(now);
    const maxLeased = getMaxLeased(limit + topUp, rule.window, capacity + topUp);
    if (rule.lease === 0 || maxLeased === 0) {
      return 0;
    }
    // In a short window, only a fast client reaches the threshold in one isolate.
    const demand = want.reduce((sum, cost) => sum + cost, this.balance.getUsedOrReserved(now));
    const isFast = localAllowance > 0 && demand > reportThreshold && !isLongWindow(rule.window);
    return this.#pace.chooseLease(want, isFast, now);
  }

  /** Returns the usage part of a lease request, and changes nothing. */
  getUsage(now: EpochMs, kept = 0, refill = false): UsageSnapshot {
    return {
      epochSeen: this.blocks.epoch,
      spent: this.usage.spent,
      confirmed: this.usage.confirmed,
      recent: this.usage.listRecent(now),
      kept,
      credit: this.balance.ceiling,
      refill,
    };
  }

  /**
   * Applies the lease and the block state from a reply. Returns the amount that is available to the waiting
   * requests. The caller must reserve it for them before any other request is decided.
   */
  onReply(
    { spent, kept, credit, codeLimit, allowance }: LeaseRequest,
    reply: GrantReply,
    sentAt: EpochMs,
    now: EpochMs,
  ): number {
    const { usage, balance } = this;
    balance.isInFlight = false;
    usage.confirm(spent, sentAt);
    usage.isUnstored = allowance !== undefined && reply.epoch === 0;
    // The reply still includes what was released while the lease request was in flight. That quota may have
    // been granted under a higher limit, so it must not become a lease.
    const released = credit - balance.ceiling;
    balance.ceiling = Math.max(0, reply.credit - released);
    balance.leaseUntil = after(sentAt, reply.creditMs);
    this.#grantedAt = now;
    this.hasReply = true;
    this.#isReplyUnderClaim = this.#isAskingUnderClaim;
    this.isEstimateValid = true;
    this.usedOffset = reply.used === undefined ? undefined : reply.used - spent;
    this.#hotPace = (reply.busy ? UNLEASED_PER_SECOND_BUSY : UNLEASED_PER_SECOND) / (reply.sources || 1);
    usage.setCalendar(reply.calendar ?? this.limits.rule.calendar);
    if (this.#selectedAt <= sentAt) {
      this.#selectedAt = NEVER;
    }
    const { quota } = reply;
    // The new lease includes the part of the previous lease that the lease request retained.
    balance.leaseLimit = maxLimit(balance.leaseLimit, quota);
    if (this.limits.requestLimit === "unknown" && codeLimit === undefined) {
      this.limits = this.limits.forRequest("unknown", reply.codeLimit, now, this.limits.anchored);
    } else if (this.limits.requestLimit === "stored" && !reply.overrideMs) {
      this.limits = this.limits.forRequest("stored", quota.limit, now, this.limits.anchored);
    }
    if (reply.sources !== undefined) {
      this.limits.observe(reply.sources, now);
    }
    const { resetMs, topUp } = reply;
    // The estimate derives the usage from `quota`, which does not include top-ups.
    const remaining = reply.remaining - (topUp?.amount ?? 0);
    const expiring = reply.expiring?.map(([ms, cost]) => ({ at: after(sentAt, ms), cost }));
    const overLimitUntil = reply.fullMs === undefined ? NEVER : after(now, reply.fullMs);
    usage.estimate.applyReport(
      {
        remaining,
        quota,
        expiring,
        overLimitUntil,
        resetAt: after(now, resetMs),
        since: usage.spent - spent,
      },
      now,
    );
    // The limit can be exhausted before any request is rejected. Isolates do not reject locally in that state
    // (`Announcement.undenied`). The next request goes to the owner, which rejects it and announces the block.
    const isDenied = reply.retryMs.some((ms) => ms > 0);
    if (this.blocks.applyNotice(reply, sentAt, isDenied, now)) {
      this.#applyShare(reply.share, now);
    }
    if (reply.moreMs !== undefined) {
      this.#refillAt = after(now, durationMs(Math.max(reply.moreMs, REFILL_INTERVAL)));
    }
    return reply.credit - spent - kept;
  }

  #applyShare(share: number | undefined, now: EpochMs): void {
    if (share !== undefined) {
      this.fallback ??= new FallbackShare();
    }
    this.fallback?.onNotice(share, now);
  }

  /**
   * Sets the level at which the next refill is due. Call this after the waiting requests have reserved their
   * part.
   */
  updateLowWaterMark(now: EpochMs): void {
    const fraction = isLongWindow(this.limits.rule.window) ? REFILL_AT_LONG : REFILL_AT;
    this.#lowWaterMark = Math.floor(this.getLeased(now) * fraction);
    this.#mayReserveLease = dependsOnResponse(this.limits.rule) && this.getLeased(now) > 0;
  }

  /** Called when a lease request or its reply was lost. The next lease request repeats all totals. */
  onNoReply(): void {
    this.balance.isInFlight = false;
  }

  /**
   * Applies an announcement from the owner.
   * @param isRevoked true if the owner asks this isolate to return its lease
   * @param delayMs how long to delay a report, so that a claim does not make all isolates call the owner at
   *   once
   */
  onAnnouncement(announcement: Announcement, isRevoked: boolean, delayMs: DurationMs, now: EpochMs): void {
    const { usage, blocks } = this;
    if (announcement.sources !== undefined) {
      this.limits.observe(announcement.sources, now);
    }
    const isNew = !this.blocks.isDuplicate(announcement);
    const isReleased = announcement.released === true && isNew;
    const getCapacity = (): number => blocks.getLimit(now).capacity + blocks.getTopUp(now);
    const exhaustedCapacity = blocks.isExhausted(now) ? getCapacity() : undefined;
    const isApplied = this.blocks.applyNotice(announcement, now, announcement.undenied !== true, now);
    if (!blocks.isExhausted(now) && exhaustedCapacity === getCapacity()) {
      this.isEstimateValid = false;
    }
    if (isApplied) {
      this.#applyShare(announcement.share, now);
    }
    // After a refund, a large cost may fit sooner, even if the client is still over its limit.
    if (isApplied && isNew) {
      this.blocks.clearDenials();
    }
    // An override may have been lowered or removed.
    this.#returnUnusableLease(now);
    if (isReleased) {
      this.#refillAt = NEVER;
      const quota = this.blocks.getLimit(now);
      usage.estimate.applyReport({ remaining: quota.capacity, quota, resetAt: now, since: 0 }, now);
    }
    if (isRevoked) {
      this.isRevoked = true;
      this.scheduleReturn(now);
    }
    this.onClaim(announcement, delayMs, now);
  }

  /** Reports if the local allowance has covered more than the owner knows of. */
  onClaim(
    { passive, tell }: Pick<Announcement, "passive" | "tell">,
    delayMs: DurationMs,
    now: EpochMs,
  ): void {
    const { usage, balance } = this;
    // The owner knows of everything up to `ceiling` while the lease lasts, and only of `stored` after that.
    const knowsCeiling = balance.leaseUntil > now && !tell && !usage.isUnstored;
    const known = knowsCeiling ? balance.ceiling : usage.stored;
    if (!passive && usage.spent > known) {
      balance.scheduleReport(after(now, delayMs));
    }
  }
}

/**
 * An isolate's cached copy of the owner's state for one client: whether the client is over its limit or
 * banned, and whether requests must go to the owner first. A newer notice replaces an older one. A block is
 * cached for at most BLOCK_TTL, because the announcement that lifts it can be lost.
 *
 * A block applies only to requests whose limit is no higher than the one that the owner applied. A request
 * with a higher limit goes to the owner.
 */

import { type ClientCalendar, getUsageExpiry, snapToWindowEnd } from "../../calendar.ts";
import { isForever } from "../../forever.ts";
import { isWithinLimit, type LimitValue } from "../../protocol/limit.ts";
import {
  type Announcement,
  type GrantReply,
  type LimitStatus,
  SHORT_WAIT_MAX,
} from "../../protocol/messages.ts";
import { isEnforced } from "../../rules/enforced.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  later,
  NEVER,
} from "../../time.ts";
import type { LocalLimits } from "../clients/local-limits.ts";
import { CONTENTION_PERIOD } from "../timeouts.ts";

/**
 * How long a block is cached without confirmation. If a `released` announcement is lost, the client is
 * rejected for at most this long. A longer TTL costs accuracy after a manual reset. A shorter one costs more
 * lease requests for blocked clients.
 */
export const BLOCK_TTL: DurationMs = durationMs(10_000);

/** For this fraction of a window after an announced block, the isolate also trusts a block that a reply reports. */
const ANNOUNCED_FRACTION: number = 1 / 4;

/**
 * The number of distinct costs for which an isolate caches the retry time. A client that sends a different
 * cost each time causes a lease request each time.
 */
export const DENIALS_MAX = 8;

interface Denial {
  readonly cost: number;
  readonly retryAt: EpochMs;
  /** The request's own limit, which an override may have replaced. */
  readonly limits: LimitValue;
}

export class BlockState {
  /**
   * The rule and limit of the request that is being decided, or else of the client's latest request in this
   * isolate.
   */
  limits: LocalLimits;
  /** The client's calendar: as the owner last reported it, or before a reply, as a request stated it. */
  calendar: ClientCalendar | undefined;
  /** The limit that the owner last applied; `undefined` until a notice states it. */
  #quota: LimitValue | undefined;
  #autoBan: LimitStatus["penalty"];
  #override: LimitValue | undefined;
  #overrideUntil: EpochMs = NEVER;
  #topUp: LimitStatus["topUp"];
  /** The client's credits, as of the last notice. */
  credits: LimitStatus["credits"];
  epoch = 0;
  #version = 0;
  #changeId: number | undefined;
  #receivedAt: EpochMs = NEVER;
  #exhaustedUntil: EpochMs = NEVER;
  bannedUntil: EpochMs = NEVER;
  /** When this isolate learned of the ban. */
  #bannedSince: EpochMs = NEVER;
  /** The usage that still counts when the ban ends; infinite if the notice did not state it. */
  #usedAfterBan = 0;
  /** True if the ban is automatic (`block_for`) rather than manual. For display only. */
  isAutoBan = false;
  /** The owner's rejections, by cost. */
  #denials: Map<number, Denial> | undefined;
  #validUntil: EpochMs = NEVER;
  /**
   * A notice states durations, so a block ends later here than at the owner, by the time that the notice was under way.
   * For this long before its end, the owner decides.
   */
  #uncertainMs: DurationMs = SHORT_WAIT_MAX;
  /**
   * Until this time the local allowance is suspended at the owner's request, because the client is claimed, or
   * because its limit may differ from the rule's.
   */
  allowanceSuspendedUntil: EpochMs = NEVER;
  /** Until this time all isolates know that the limit is exhausted, so this isolate may reject locally. */
  #announcedUntil: EpochMs = NEVER;
  /** When this isolate learned of the current or most recent block. For display only. */
  since: EpochMs = NEVER;

  constructor(limits: LocalLimits) {
    this.limits = limits;
    this.calendar = limits.rule.calendar;
  }

  /** The client's manual override; `undefined` if it has none, or if the override has ended. */
  getOverride(now: EpochMs): LimitValue | undefined {
    return this.#overrideUntil > now ? this.#override : undefined;
  }

  get hasPermanentOverride(): boolean {
    return isForever(this.#overrideUntil);
  }

  /**
   * The quota that the client has on top of the limit in force. Under a limit of 0, it has some only while it
   * has credits.
   */
  getTopUp(now: EpochMs): number {
    const topUp = this.#topUp;
    if (topUp === undefined || topUp.until <= now) {
      return 0;
    }
    return this.getLimit(now).limit > 0 || (this.credits?.balance ?? 0) > 0 ? topUp.amount : 0;
  }

  /** True if the owner's last notice is so recent that this isolate may reject requests because of it. */
  isFresh(now: EpochMs): boolean {
    return this.#validUntil > now;
  }

  /** The limit in force for the request, without top-ups. */
  getLimit(now: EpochMs): LimitValue {
    return this.getOverride(now) ?? this.limits;
  }

  /** True if the client is banned, and this request would not make the owner lift the ban. */
  isBanned(now: EpochMs): boolean {
    if (this.bannedUntil <= now) {
      return false;
    }
    const autoBan = this.#autoBan;
    if (autoBan === undefined) {
      return true;
    }
    const { rule, codeLimit = rule.limit } = this.limits;
    if (autoBan.shadow === true && isEnforced(rule)) {
      return false;
    }
    return codeLimit <= autoBan.limit || this.getOverride(now) !== undefined;
  }

  /** True if the owner last decided under this request's limit or a higher one. */
  covers(now: EpochMs): boolean {
    return this.#quota === undefined || isWithinLimit(this.getLimit(now), this.#quota);
  }

  /** Returns until when this cost is rejected locally, or NEVER if it is not. */
  getBlockedUntil(now: EpochMs, cost = 1): EpochMs {
    if (this.#validUntil <= now) {
      return NEVER;
    }
    const { bansOnDenial: bars, change, recoveryMs } = this.limits;
    const isBanned = this.isBanned(now);
    // Under `block_for` a rejection bans the client, and only the owner can do that. It bans no client while a
    // temporary change sets a mode.
    if (bars && !isBanned && change?.mode === undefined) {
      return NEVER;
    }
    if (!this.covers(now)) {
      return isBanned ? this.bannedUntil : NEVER;
    }
    // The first request over the limit goes to the owner, which rejects it and announces the block.
    const exhaustedUntil = isBanned || this.#announcedUntil > now ? this.#exhaustedUntil : NEVER;
    // A larger cost fits later than a single unit, and the client must not be told to retry too early.
    const fitsAt = cost === 1 ? exhaustedUntil : this.#getDeniedUntil(cost, now);
    if (!isBanned) {
      return fitsAt !== undefined && fitsAt > now ? fitsAt : NEVER;
    }
    const { bannedUntil } = this;
    if (fitsAt !== undefined) {
      return later(fitsAt, bannedUntil);
    }
    if (this.#usedAfterBan + cost <= this.getLimit(bannedUntil).capacity + this.getTopUp(bannedUntil)) {
      return bannedUntil;
    }
    // A client that retries before its cost fits may be banned again, so report when the full quota is available.
    const empty = { window: recoveryMs, calendar: this.calendar };
    return later(getUsageExpiry(empty, this.#bannedSince), bannedUntil);
  }

  /** A temporary override gives all plans the same limit, but a retry time depends on the limit that follows. */
  #getDeniedUntil(cost: number, now: EpochMs): EpochMs | undefined {
    const denial = this.#denials?.get(cost);
    const isTemporary = this.#overrideUntil > now && !this.hasPermanentOverride;
    return isTemporary && !isSameLimit(denial?.limits, this.limits) ? undefined : denial?.retryAt;
  }

  /** True if the owner would certainly reject this cost, so that the isolate may do so without asking. */
  rejects(now: EpochMs, cost: number): boolean {
    return this.getBlockedUntil(now, cost) > after(now, this.#uncertainMs);
  }

  /** True if the owner's last notice, however old, says that the client is over its limit or banned now. */
  wasBlocked(now: EpochMs): boolean {
    return later(this.#exhaustedUntil, this.bannedUntil) > now;
  }

  /** True if the owner's last notice, however old, says that no quota remains now under this request's limit. */
  isExhausted(now: EpochMs): boolean {
    return this.#exhaustedUntil > now && this.covers(now);
  }

  /** True if the last notice has arrived after `time`, and the owner has rejected no request yet. */
  isUndeniedSince(time: EpochMs, now: EpochMs): boolean {
    return this.#receivedAt > time && this.#announcedUntil <= now;
  }

  /** Returns until when this cost does not fit according to the owner's last notice, or NEVER. */
  getKnownRetryAt(now: EpochMs, cost: number): EpochMs {
    return later(this.getBlockedUntil(now, cost), this.isExhausted(now) ? this.#exhaustedUntil : NEVER);
  }

  /** Returns true if the owner recently reported that no quota remains. */
  wasJustExhausted(now: EpochMs): boolean {
    return (
      this.#exhaustedUntil !== NEVER && after(this.#receivedAt, CONTENTION_PERIOD) > now && this.covers(now)
    );
  }

  /** Converts a duration from the owner to the time at which it ends. */
  toEndTime(length: DurationMs, now: EpochMs): EpochMs {
    return snapToWindowEnd(this.calendar, after(now, length));
  }

  /**
   * Caches the owner's retry time for a cost.
   * @param status has the limit and the top-up that the owner applied
   */
  rememberDenial(denial: Denial, status: Pick<GrantReply, "quota" | "topUp">): void {
    if (!isSameLimit(status.quota, this.#quota) || status.topUp?.amount !== this.#topUp?.amount) {
      return;
    }
    if (this.#denials === undefined || this.#denials.size >= DENIALS_MAX) {
      this.#denials = new Map();
    }
    this.#denials.set(denial.cost, denial);
  }

  /** Call this when the usage has changed, because the cached retry times are then wrong. */
  clearDenials(): void {
    this.#denials = undefined;
  }

  /**
   * Returns true if the block should be revalidated. That happens before the cached block expires, so that no
   * request has to wait for it.
   */
  needsRevalidation(now: EpochMs): boolean {
    return between(now, this.#validUntil) < BLOCK_TTL / 2;
  }

  /** Expires the cached block, for example after missed announcements. The owner then has to confirm it. */
  invalidate(now: EpochMs): void {
    this.#validUntil = earlier(this.#validUntil, now);
  }

  /** Keeps the local allowance suspended while the owner is too overloaded to say so. */
  suspendAllowance(now: EpochMs): void {
    this.allowanceSuspendedUntil = later(this.allowanceSuspendedUntil, after(now, BLOCK_TTL));
  }

  /** When the last part of this state expires. */
  get knownUntil(): EpochMs {
    return later(later(this.#exhaustedUntil, this.bannedUntil), this.allowanceSuspendedUntil);
  }

  /** Returns true if this is the last notice received. Hubs repeat some announcements. */
  isDuplicate({ epoch, version }: LimitStatus): boolean {
    return epoch === this.epoch && version === this.#version;
  }

  /**
   * An owner forgets a client after two windows without messages, and its epoch and version restart. This
   * resets the local copies to match.
   */
  expireOwnerVersion(now: EpochMs): void {
    if (after(this.#receivedAt, durationMs(2 * this.limits.rule.window)) > now) {
      return;
    }
    this.epoch = 0;
    this.#version = 0;
  }

  /**
   * Applies a notice from the owner. Returns false if it is older than the current state.
   * @param issuedAt the earliest time at which the owner can have issued a reply, or when an announcement arrived
   * @param isAnnounced true if all isolates have received the notice or will receive it
   */
  applyNotice(
    { epoch, version, ...notice }: LimitStatus & Pick<Announcement, "issuedAt">,
    issuedAt: EpochMs,
    isAnnounced: boolean,
    now: EpochMs,
  ): boolean {
    this.expireOwnerVersion(now);
    // An owner that has forgotten the client may reach the same epoch again, with lower versions.
    const isLaterReply = "seq" in notice && issuedAt > this.#receivedAt;
    if (epoch < this.epoch || (epoch === this.epoch && version < this.#version && !isLaterReply)) {
      return false;
    }
    const wasBlocked = this.getBlockedUntil(now) !== NEVER;
    this.epoch = epoch;
    this.#version = version;
    this.#receivedAt = now;
    const { fullMs = 0, barredMs = 0, askFirstMs = 0 } = notice;
    // A ban that a hub has stored may state an override only by `limit`.
    const { quota, limit, overrideMs = limit === undefined ? 0 : askFirstMs } = notice;
    // The cached retry times include the ban.
    const isBanLifted = barredMs === 0 && this.bannedUntil > now;
    if (
      fullMs === 0 ||
      isBanLifted ||
      notice.changeId !== this.#changeId ||
      !isSameLimit(quota, this.#quota)
    ) {
      this.clearDenials();
    }
    this.#quota = quota;
    this.#topUp = notice.topUp;
    this.credits = notice.credits;
    this.#autoBan = notice.penalty;
    this.#override = quota ?? (limit === undefined ? undefined : { limit, capacity: limit });
    this.#overrideUntil = overrideMs > 0 ? after(now, durationMs(overrideMs)) : NEVER;
    this.#changeId = notice.changeId;
    this.#exhaustedUntil = fullMs > 0 ? this.toEndTime(durationMs(fullMs), now) : NEVER;
    if (this.bannedUntil <= now) {
      this.#bannedSince = now;
    }
    this.bannedUntil = barredMs > 0 ? after(now, durationMs(barredMs)) : NEVER;
    const transitMs = fullMs > 0 || barredMs > 0 ? between(notice.issuedAt ?? issuedAt, now) : 0;
    this.#uncertainMs = durationMs(Math.max(SHORT_WAIT_MAX, transitMs));
    this.#usedAfterBan = notice.usedAfterBan ?? Number.POSITIVE_INFINITY;
    this.isAutoBan = notice.penalty !== undefined || (this.limits.bansOnDenial && notice.ordered !== true);
    this.#validUntil = later(this.#validUntil, after(issuedAt, BLOCK_TTL));
    // An owner that has not received the latest rule change may block a client that now has quota.
    if ((notice.changeId ?? 0) < (this.limits.latestChange?.id ?? 0)) {
      this.invalidate(now);
    }
    if (!wasBlocked) {
      this.since = now;
    }
    const announcedMs = durationMs(fullMs + this.limits.rule.window * ANNOUNCED_FRACTION);
    if (fullMs > 0 && isAnnounced) {
      this.#announcedUntil = later(this.#announcedUntil, after(now, announcedMs));
    }
    this.allowanceSuspendedUntil = askFirstMs > 0 ? after(now, durationMs(askFirstMs)) : NEVER;
    return true;
  }
}

const isSameLimit = (a: LimitValue | undefined, b: LimitValue | undefined): boolean =>
  a?.limit === b?.limit && a?.capacity === b?.capacity && a?.unit === b?.unit;

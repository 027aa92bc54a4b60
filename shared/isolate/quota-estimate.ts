/**
 * Estimates the quota that is reported to a client: how much remains, and when it resets. The isolate tracks
 * each client's usage with the rule's algorithm, and corrects it with the owner's replies. What may be
 * allowed locally is a separate calculation: see local-limits.ts.
 */
import { getUsageExpiry } from "../calendar.ts";
import type { LimitValue } from "../protocol/limit.ts";
import { SHORT_WAIT_MAX } from "../protocol/messages.ts";
import { isLongWindow } from "../rules/lease-limits.ts";
import { getCapacity } from "../rules/rule.ts";
import { getKeyWindowEnd } from "../rules/window-alignment.ts";
import type { RecentSpending } from "../spending.ts";
import { after, between, durationMs, type EpochMs, epochMs, later, NEVER } from "../time.ts";
import type { ClientTable } from "./client-table.ts";
import type { Quota } from "./decision.ts";
import type { LocalLimits } from "./local-limits.ts";
import type { RulePart } from "./part.ts";

/** Estimates the client's quota after the request is decided. */
export function estimateQuota(part: RulePart, table: ClientTable, now: EpochMs): Quota {
  const { allowance, client, slot, hi, lo, used } = part;
  if (part.settled?.turn !== undefined) return part.settled.turn;
  const { rule, capacity: fullQuota } = allowance;
  if (client !== undefined) {
    const { credit } = client;
    const { limit, capacity } = credit.blocks.getOverride(now) ?? allowance;
    return buildQuota(allowance, limit, credit.getRemaining(capacity, now), credit.getResetAt(now));
  }
  // Another rule's client may have evicted the entry.
  if (used === 0 || slot < 0 || !table.isAt(slot, hi, lo))
    return buildQuota(allowance, undefined, fullQuota, now);
  if (rule.algorithm === "sliding-window") {
    const resetMs = durationMs(rule.window - table.sinceMs(slot, now));
    return buildQuota(allowance, undefined, fullQuota - used, after(now, resetMs));
  }
  const usage = allowance.isBucket
    ? new BucketUsage(allowance, () => allowance)
    : new WindowUsage(allowance, lo);
  table.replay(slot, now, usage);
  return buildQuota(allowance, undefined, fullQuota - usage.getUsed(now), usage.getResetAt(now));
}

/**
 * Returns false if the part's quota is based only on this isolate's counter and may be far off. In a long
 * window, most of a client's usage can be older than the isolate, so no quota is reported until the owner has
 * replied.
 */
export const isQuotaKnown = ({ allowance: { rule }, client, settled }: RulePart): boolean =>
  rule.stableId !== true ||
  !isLongWindow(rule.window) ||
  rule.atOnce === true ||
  client?.credit.hasReply === true ||
  settled?.turn !== undefined;

const buildQuota = (
  limits: LocalLimits,
  limit = limits.limit,
  remaining: number,
  resetAt: EpochMs,
): Quota => ({
  rule: limits.rule,
  limit,
  remaining: Math.max(0, remaining),
  resetAt,
});

/**
 * Returns true if the part's cost exceeds the client's full quota, both now and after any temporary limit
 * ends.
 */
export const isTooLarge = ({ allowance, client, cost }: RulePart, now: EpochMs): boolean =>
  cost >
  Math.max(
    getCapacity(allowance.rule),
    allowance.capacity,
    client?.credit.blocks.getOverride(now)?.capacity ?? 0,
  );

/**
 * Returns the quota to report for the rule that rejected the request. `remaining` is less than the request's
 * cost, and `resetAt` is when that cost fits. `remaining` is 0 if the client is blocked at any cost.
 */
export function getDeniedQuota(part: RulePart, quota: Quota, retryAt: EpochMs, now: EpochMs): Quota {
  const isBlocked = part.client !== undefined && part.client.credit.blocks.getBlockedUntil(now) > now;
  const remaining = isBlocked ? 0 : Math.min(quota.remaining, part.cost - 1);
  return { ...quota, remaining, resetAt: isTooLarge(part, now) ? quota.resetAt : retryAt };
}

/**
 * Returns when a locally rejected client may retry. That is the end of its block, if it has one. A cost above
 * the capacity gets the time when the quota resets or the rule change ends. A request that was rejected
 * because too many others are waiting may retry shortly.
 */
export function getLocalRetryAt({ allowance, client, cost }: RulePart, now: EpochMs): EpochMs {
  const until = client?.credit.blocks.getBlockedUntil(now, cost) ?? NEVER;
  if (until > now) return until;
  if (cost <= allowance.capacity) return after(now, SHORT_WAIT_MAX);
  return allowance.change?.until ?? getUsageExpiry(allowance.rule, now);
}

/** An isolate's estimate of how much of a client's quota is used. */
export interface UsageEstimate {
  spend(cost: number, at: EpochMs): void;
  applyReport(report: OwnerQuotaReport, now: EpochMs): void;
  /** Returns the cost that currently counts against the quota. */
  getUsed(now: EpochMs): number;
  /** Returns when the full quota is available again, if nothing more is spent. */
  getResetAt(now: EpochMs): EpochMs;
}

/** The owner's report of a client's quota across all isolates. `overAt` is when the quota resets. */
export interface OwnerQuotaReport {
  readonly remaining: number;
  /** The limit that `remaining` refers to. */
  readonly quota: LimitValue;
  readonly overAt: EpochMs;
  /** The cost allowed here since the lease request was sent. */
  readonly since: number;
}

const getReportedUsage = ({ remaining, quota }: OwnerQuotaReport): number => quota.capacity - remaining;

/** Returns the limit in force. */
type GetLimit = (now: EpochMs) => LimitValue;

class SlidingUsage implements UsageEstimate {
  readonly #limits: LocalLimits;
  /** The usage in this isolate. Usage before `#from` is ignored, because the counter was reset. */
  readonly #local: RecentSpending;
  #from: EpochMs = NEVER;
  /** The usage in other isolates according to the owner, and when the last of it expires. */
  #remote = 0;
  #remoteUntil: EpochMs = NEVER;
  #lastSpentAt: EpochMs = NEVER;

  constructor(limits: LocalLimits, local: RecentSpending) {
    this.#limits = limits;
    this.#local = local;
  }

  spend(_cost: number, at: EpochMs): void {
    this.#lastSpentAt = at;
  }

  applyReport(report: OwnerQuotaReport, now: EpochMs): void {
    const cost = getReportedUsage(report) + report.since;
    if (cost < this.#local.used(now, this.#from)) this.#from = after(now, durationMs(1));
    this.#remote = cost - this.#local.used(now, this.#from);
    this.#remoteUntil = report.overAt;
    if (report.since === 0) this.#lastSpentAt = epochMs(report.overAt - this.#limits.rule.window);
  }

  getUsed(now: EpochMs): number {
    return this.#local.used(now, this.#from) + (this.#remoteUntil > now ? this.#remote : 0);
  }

  getResetAt(now: EpochMs): EpochMs {
    return later(now, after(this.#lastSpentAt, this.#limits.rule.window));
  }
}

/**
 * An upper bound, in ms, for the error in a time that an owner reports. Message delay makes such a time late,
 * and clock skew can make it early.
 */
const MESSAGE_DELAY_MAX = 1_000;

class WindowUsage implements UsageEstimate {
  readonly #limits: LocalLimits;
  readonly #tagLo: number;
  #cost = 0;
  #end: EpochMs = NEVER;

  constructor(limits: LocalLimits, tagLo: number) {
    this.#limits = limits;
    this.#tagLo = tagLo;
  }

  spend(cost: number, at: EpochMs): void {
    if (at >= this.#end) {
      this.#end = getKeyWindowEnd(this.#limits.rule, this.#tagLo, at);
      this.#cost = 0;
    }
    // Usage that is recorded late may belong to an earlier window.
    if (between(at, this.#end) <= this.#limits.rule.window) this.#cost += cost;
  }

  applyReport(report: OwnerQuotaReport): void {
    const delayMs = Math.min(MESSAGE_DELAY_MAX, this.#limits.rule.window / 2);
    this.#end = getKeyWindowEnd(this.#limits.rule, this.#tagLo, epochMs(report.overAt - delayMs));
    this.#cost = getReportedUsage(report) + report.since;
  }

  getUsed(now: EpochMs): number {
    return this.#end > now ? this.#cost : 0;
  }

  getResetAt(now: EpochMs): EpochMs {
    return later(now, this.#end);
  }
}

/**
 * Tracks a token bucket's deficit as owners do: in units of cost × window, refilled by `limit` per
 * millisecond.
 */
class BucketUsage implements UsageEstimate {
  readonly #limits: LocalLimits;
  readonly #getLimit: GetLimit;
  #deficit = 0;
  #updatedAt: EpochMs = NEVER;

  constructor(limits: LocalLimits, getLimit: GetLimit) {
    this.#limits = limits;
    this.#getLimit = getLimit;
  }

  #getRate(now: EpochMs): number {
    return Math.max(1, this.#getLimit(now).limit);
  }

  spend(cost: number, at: EpochMs): void {
    const { window } = this.#limits.rule;
    this.#deficit = this.#getDeficit(at) + cost * window;
    this.#updatedAt = later(this.#updatedAt, at);
  }

  applyReport(report: OwnerQuotaReport, now: EpochMs): void {
    this.#deficit = between(now, report.overAt) * Math.max(1, report.quota.limit);
    // Both the reset time and the used amount are rounded up. For an empty bucket, only the reset time gives
    // the deficit.
    if (report.remaining > 0)
      this.#deficit = Math.min(this.#deficit, getReportedUsage(report) * this.#limits.rule.window);
    this.#updatedAt = now;
    this.spend(report.since, now);
  }

  getUsed(now: EpochMs): number {
    return Math.ceil(this.#getDeficit(now) / this.#limits.rule.window);
  }

  getResetAt(now: EpochMs): EpochMs {
    return after(now, durationMs(Math.ceil(this.#getDeficit(now) / this.#getRate(now))));
  }

  #getDeficit(time: EpochMs): number {
    return Math.max(0, this.#deficit - this.#getRate(time) * Math.max(0, between(this.#updatedAt, time)));
  }
}

/**
 * Creates an empty usage estimate for the rule's algorithm.
 * @param tagLo the last 32 bits of the client's tag
 * @param local this isolate's usage in the last window. The caller adds each cost to it before calling
 *   `spend`.
 */
export function createUsageEstimate(
  limits: LocalLimits,
  tagLo: number,
  local: RecentSpending,
  getLimit: GetLimit,
): UsageEstimate {
  if (limits.isBucket) return new BucketUsage(limits, getLimit);
  const isFixed = limits.rule.algorithm === "fixed-window";
  return isFixed ? new WindowUsage(limits, tagLo) : new SlidingUsage(limits, local);
}

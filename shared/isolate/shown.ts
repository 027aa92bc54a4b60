/**
 * What a client is shown of a rule: how much is left, and when all of it is back. An isolate counts that for each client by the rule's
 * algorithm, and its owner's word corrects the count. What may be admitted without asking is another matter: see `allowance.ts`.
 */
import { overAt } from "../calendar.ts";
import type { LimitValue } from "../protocol/limit.ts";
import { SOON } from "../protocol/messages.ts";
import { endOfWindow } from "../rules/grid.ts";
import { isLongWindow } from "../rules/loans.ts";
import { capacity } from "../rules/rule.ts";
import type { Recent } from "../spending.ts";
import { after, between, durationMs, type EpochMs, epochMs, later, NEVER } from "../time.ts";
import type { Allowance } from "./allowance.ts";
import type { Quota } from "./decision.ts";
import type { RulePart } from "./part.ts";
import type { QuietTable } from "./quiet-table.ts";

/** The client's quota, once the request is decided. */
export function shownQuota(part: RulePart, table: QuietTable, now: EpochMs): Quota {
  const { allowance, client, slot, hi, lo, used } = part;
  if (part.settled?.turn !== undefined) return part.settled.turn;
  const { rule, capacity: most } = allowance;
  if (client !== undefined) {
    const { credit } = client;
    const { limit, capacity } = credit.blocks.getOverride(now) ?? allowance;
    return quotaOf(allowance, limit, credit.remaining(capacity, now), credit.resetAt(now));
  }
  // The client of another rule may have taken its place.
  if (used === 0 || slot < 0 || !table.isAt(slot, hi, lo)) return quotaOf(allowance, undefined, most, now);
  if (rule.algorithm === "sliding-window") {
    const leftMs = durationMs(rule.window - table.sinceMs(slot, now));
    return quotaOf(allowance, undefined, most - used, after(now, leftMs));
  }
  const usage = allowance.isBucket
    ? new BucketUsage(allowance, () => allowance)
    : new WindowUsage(allowance, lo);
  table.replay(slot, now, usage);
  return quotaOf(allowance, undefined, most - usage.cost(now), usage.overAt(now));
}

/**
 * False if the part's quota is only this isolate's count, and may be far off. In a long window most of a client's usage can be older
 * than the isolate, so nothing is shown until the owner has replied.
 */
export const isQuotaKnown = ({ allowance: { rule }, client, settled }: RulePart): boolean =>
  rule.stableId !== true ||
  !isLongWindow(rule.window) ||
  rule.atOnce === true ||
  client?.credit.hasReply === true ||
  settled?.turn !== undefined;

const quotaOf = (allowance: Allowance, limit = allowance.limit, left: number, resetAt: EpochMs): Quota => ({
  rule: allowance.rule,
  limit,
  remaining: Math.max(0, left),
  resetAt,
});

/** Whether the part costs more than its client can ever have, now or when another limit of it ends. */
export const isTooLarge = ({ allowance, client, cost }: RulePart, now: EpochMs): boolean =>
  cost >
  Math.max(
    capacity(allowance.rule),
    allowance.capacity,
    client?.credit.blocks.getOverride(now)?.capacity ?? 0,
  );

/**
 * What the client is told of the rule that denied it: what is left, which is less than the request costs, and when that fits.
 * Nothing is left for whoever is blocked whatever the cost.
 */
export function quotaDenied(part: RulePart, quota: Quota, retryAt: EpochMs, now: EpochMs): Quota {
  const isBlocked = part.client !== undefined && part.client.credit.blocks.until(now) > now;
  const remaining = isBlocked ? 0 : Math.min(quota.remaining, part.cost - 1);
  return { ...quota, remaining, resetAt: isTooLarge(part, now) ? quota.resetAt : retryAt };
}

/**
 * When a client that is denied here may come again; who asks for more than there ever is, when all of it is back; and who comes
 * behind too many others, in a moment.
 */
export function blockedUntil({ allowance, client, cost }: RulePart, now: EpochMs): EpochMs {
  const until = client?.credit.blocks.until(now, cost) ?? NEVER;
  if (until > now) return until;
  if (cost <= allowance.capacity) return after(now, SOON);
  return allowance.change?.until ?? overAt(allowance.rule, now);
}

/** How much of a client's quota is used, as far as an isolate knows. */
export interface ShownUsage {
  spend(cost: number, at: EpochMs): void;
  hear(word: OwnersWord, now: EpochMs): void;
  /** Cost that counts now. */
  cost(now: EpochMs): number;
  /** When all of the quota is back if nobody spends anything more. */
  overAt(now: EpochMs): EpochMs;
}

/** What an owner says of a client, at all isolates. */
export interface OwnersWord {
  readonly remaining: number;
  /** The limit that `remaining` refers to. */
  readonly quota: LimitValue;
  readonly overAt: EpochMs;
  /** Cost that was admitted here since the owner was asked. */
  readonly since: number;
}

const costOf = ({ remaining, quota }: OwnersWord): number => quota.capacity - remaining;

/** Returns the limit in force. */
type GetLimit = (now: EpochMs) => LimitValue;

class SlidingUsage implements ShownUsage {
  readonly #allowance: Allowance;
  /** What was admitted here, of which what came before `#from` counts no more: the count began anew. */
  readonly #own: Recent;
  #from: EpochMs = NEVER;
  /** What others have spent, as far as the owner said, and until when some of it counts. */
  #others = 0;
  #until: EpochMs = NEVER;
  #last: EpochMs = NEVER;

  constructor(allowance: Allowance, own: Recent) {
    this.#allowance = allowance;
    this.#own = own;
  }

  spend(_cost: number, at: EpochMs): void {
    this.#last = at;
  }

  hear(word: OwnersWord, now: EpochMs): void {
    const cost = costOf(word) + word.since;
    if (cost < this.#own.used(now, this.#from)) this.#from = after(now, durationMs(1));
    this.#others = cost - this.#own.used(now, this.#from);
    this.#until = word.overAt;
    if (word.since === 0) this.#last = epochMs(word.overAt - this.#allowance.rule.window);
  }

  cost(now: EpochMs): number {
    return this.#own.used(now, this.#from) + (this.#until > now ? this.#others : 0);
  }

  overAt(now: EpochMs): EpochMs {
    return later(now, after(this.#last, this.#allowance.rule.window));
  }
}

/** A time that an owner said is late by the way of its word, or early by another clock: this is more than that, ms. */
const WAY_MAX = 1_000;

class WindowUsage implements ShownUsage {
  readonly #allowance: Allowance;
  readonly #tagLo: number;
  #cost = 0;
  #end: EpochMs = NEVER;

  constructor(allowance: Allowance, tagLo: number) {
    this.#allowance = allowance;
    this.#tagLo = tagLo;
  }

  spend(cost: number, at: EpochMs): void {
    if (at >= this.#end) {
      this.#end = endOfWindow(this.#allowance.rule, this.#tagLo, at);
      this.#cost = 0;
    }
    // What is heard of late may be of a window before.
    if (between(at, this.#end) <= this.#allowance.rule.window) this.#cost += cost;
  }

  hear(word: OwnersWord): void {
    const wayMs = Math.min(WAY_MAX, this.#allowance.rule.window / 2);
    this.#end = endOfWindow(this.#allowance.rule, this.#tagLo, epochMs(word.overAt - wayMs));
    this.#cost = costOf(word) + word.since;
  }

  cost(now: EpochMs): number {
    return this.#end > now ? this.#cost : 0;
  }

  overAt(now: EpochMs): EpochMs {
    return later(now, this.#end);
  }
}

/** What is missing from a bucket is counted as owners do: in cost × window, of which a millisecond brings `limit`. */
class BucketUsage implements ShownUsage {
  readonly #allowance: Allowance;
  readonly #getLimit: GetLimit;
  #missing = 0;
  #at: EpochMs = NEVER;

  constructor(allowance: Allowance, getLimit: GetLimit) {
    this.#allowance = allowance;
    this.#getLimit = getLimit;
  }

  #getRate(now: EpochMs): number {
    return Math.max(1, this.#getLimit(now).limit);
  }

  spend(cost: number, at: EpochMs): void {
    const { window } = this.#allowance.rule;
    this.#missing = this.#missingAt(at) + cost * window;
    this.#at = later(this.#at, at);
  }

  hear(word: OwnersWord, now: EpochMs): void {
    this.#missing = between(now, word.overAt) * Math.max(1, word.quota.limit);
    // Both are rounded up. Of an empty one only the time says how much is missing.
    if (word.remaining > 0)
      this.#missing = Math.min(this.#missing, costOf(word) * this.#allowance.rule.window);
    this.#at = now;
    this.spend(word.since, now);
  }

  cost(now: EpochMs): number {
    return Math.ceil(this.#missingAt(now) / this.#allowance.rule.window);
  }

  overAt(now: EpochMs): EpochMs {
    return after(now, durationMs(Math.ceil(this.#missingAt(now) / this.#getRate(now))));
  }

  #missingAt(then: EpochMs): number {
    return Math.max(0, this.#missing - this.#getRate(then) * Math.max(0, between(this.#at, then)));
  }
}

/**
 * Nothing used, as far as is known.
 * @param tagLo the last 32 bits of the client's tag
 * @param own what was admitted here in the last window; it is added there first
 */
export function nothingUsed(
  allowance: Allowance,
  tagLo: number,
  own: Recent,
  getLimit: GetLimit,
): ShownUsage {
  if (allowance.isBucket) return new BucketUsage(allowance, getLimit);
  const isFixed = allowance.rule.algorithm === "fixed-window";
  return isFixed ? new WindowUsage(allowance, tagLo) : new SlidingUsage(allowance, own);
}

/**
 * What an isolate has heard of a client's owner: whether the client is over its limit, and whom to ask first. Newer word
 * replaces older, and a block is believed for BLOCK_TRUST at most, as the news that it was lifted may get lost.
 *
 * A block holds only for requests whose limit is no higher than the one that the owner applied. A request with a higher limit asks.
 */

import { overAt, toldTime } from "../calendar.ts";
import { isWithin, type LimitValue } from "../protocol/limit.ts";
import type { Notice } from "../protocol/messages.ts";
import { denies } from "../rules/rule.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, earlier, later, NEVER } from "../time.ts";
import type { Allowance } from "./allowance.ts";
import { PATIENT } from "./sender.ts";

/**
 * How long a block is believed without hearing it again. A lost `released` keeps a client out at most so
 * long; longer costs accuracy after an admin's reset, shorter costs Asks for blocked clients.
 */
export const BLOCK_TRUST: DurationMs = durationMs(10_000);

/**
 * After a limit was full nothing is admitted silently for this part of a window. A client that fires on is told again that it is
 * full; one that came too close once goes on without waiting.
 */
export const ASK_FIRST_SHARE: number = 1 / 4;

/** Costs of which an isolate remembers when they fit. A client that sends another cost each time makes it ask each time. */
export const DENIALS_MAX = 8;

export class Blocks {
  /** The rule and limit of the request that is being decided, or else of the client's latest request here. */
  allowance: Allowance;
  /** The limit under which the owner last decided; `undefined` if it did not say so. */
  #quota: LimitValue | undefined;
  #penalty: Notice["penalty"];
  #override: LimitValue | undefined;
  #overrideUntil: EpochMs = NEVER;
  epoch = 0;
  #version = 0;
  #changeId: number | undefined;
  #heardAt: EpochMs = NEVER;
  #fullUntil: EpochMs = NEVER;
  barredUntil: EpochMs = NEVER;
  /** When this isolate learnt of that. */
  #barredSince: EpochMs = NEVER;
  /** The bar is the rule's `block_for`, and was not set by hand. For display only. */
  isPenalty = false;
  /** When larger costs fit, as the owner said when it denied them. */
  readonly #denials = new Map<number, EpochMs>();
  #trustedUntil: EpochMs = NEVER;
  /** Until then its owner wants to be asked, as the client may have another limit than the rule's. */
  ownerFirstUntil: EpochMs = NEVER;
  /** The same because the limit was full. */
  #fullFirstUntil: EpochMs = NEVER;
  /** Until then every isolate knows that the limit is full, so this one may deny without asking. */
  #toldUntil: EpochMs = NEVER;
  /** When this isolate learnt of the block that stands or stood last. For display only. */
  since: EpochMs = NEVER;

  constructor(allowance: Allowance) {
    this.allowance = allowance;
  }

  /** The client's manual override; `undefined` if it has none, or if the override has ended. */
  getOverride(now: EpochMs): LimitValue | undefined {
    return this.#overrideUntil > now ? this.#override : undefined;
  }

  /** The limit in force for the request. */
  getLimit(now: EpochMs): LimitValue {
    return this.getOverride(now) ?? this.allowance;
  }

  /** True if the client is banned, and this request would not make the owner lift the ban. */
  isBarred(now: EpochMs): boolean {
    if (this.barredUntil <= now) return false;
    const penalty = this.#penalty;
    if (penalty === undefined) return true;
    const { rule, codeLimit = rule.limit } = this.allowance;
    if (penalty.shadow === true && denies(rule)) return false;
    return codeLimit <= penalty.limit || this.getOverride(now) !== undefined;
  }

  /** True if the owner last decided under this request's limit or a higher one. */
  #covers(now: EpochMs): boolean {
    return this.#quota === undefined || isWithin(this.getLimit(now), this.#quota);
  }

  /** Until when a cost is denied here without asking the owner; NEVER if it is not. */
  until(now: EpochMs, cost = 1): EpochMs {
    if (this.#trustedUntil <= now) return NEVER;
    const { bars, emptyMs, rule } = this.allowance;
    const isBarred = this.isBarred(now);
    // Under `block_for` a denial bars the client, which only the owner can do.
    if (bars && !isBarred) return NEVER;
    if (!this.#covers(now)) return isBarred ? this.barredUntil : NEVER;
    // The first request beyond the limit asks the owner, which denies it and tells everyone.
    const full = this.#toldUntil > now ? this.#fullUntil : NEVER;
    // A larger cost fits later than one unit does. Its client should not be told to come back too early.
    const fits = cost === 1 ? full : this.#denials.get(cost);
    if (!isBarred) return fits !== undefined && fits > now ? fits : NEVER;
    // A barred client that comes back before its cost fits would be barred again. So it is told the time when all of the quota is back,
    // if the owner has not named an earlier one for this cost.
    const empty = { window: emptyMs, calendar: rule.calendar };
    return later(fits ?? overAt(empty, this.#barredSince), this.barredUntil);
  }

  /** Whether the owner said a moment ago that nothing was left. */
  wasFull(now: EpochMs): boolean {
    return this.#fullUntil !== NEVER && after(this.#heardAt, PATIENT) > now && this.#covers(now);
  }

  /** When something ends that the owner said will last for so long. */
  timeOf(length: DurationMs, now: EpochMs): EpochMs {
    return toldTime(this.allowance.rule.calendar, after(now, length));
  }

  /** The owner said when a cost would fit. @param quota the limit under which it did */
  rememberDenial(cost: number, until: EpochMs, quota?: LimitValue): void {
    if (!isSameLimit(quota, this.#quota)) return;
    if (this.#denials.size >= DENIALS_MAX) this.#denials.clear();
    this.#denials.set(cost, until);
  }

  /** More was spent: what the owner denied before fits later than it said. */
  spent(): void {
    if (this.#denials.size > 0) this.#denials.clear();
  }

  /** Whether to ask again: a block is confirmed before the trust in it ends, so that nobody waits for that. */
  wantsConfirmation(now: EpochMs): boolean {
    return between(now, this.#trustedUntil) < BLOCK_TRUST / 2;
  }

  /** Nothing was heard for a while: the owner has to say whether a block still stands. */
  doubt(now: EpochMs): void {
    this.#trustedUntil = earlier(this.#trustedUntil, now);
  }

  /** Until then nothing is admitted silently. */
  get askFirstUntil(): EpochMs {
    return later(this.ownerFirstUntil, this.#fullFirstUntil);
  }

  /** Until when something of it holds. */
  get knownUntil(): EpochMs {
    return later(later(this.#fullUntil, this.barredUntil), this.askFirstUntil);
  }

  /** Whether that was the last that was heard: hubs say some things again. */
  isKnown({ epoch, version }: Notice): boolean {
    return epoch === this.epoch && version === this.#version;
  }

  /** An owner that heard nothing for two windows has forgotten the client, and begins anew. */
  forgetOwner(now: EpochMs): void {
    if (after(this.#heardAt, durationMs(2 * this.allowance.rule.window)) > now) return;
    this.epoch = 0;
    this.#version = 0;
  }

  /**
   * False for word that is older than what is known.
   * @param saidAt when the owner can have said it at the earliest
   * @param isTold whether everyone hears it, or has
   */
  learn({ epoch, version, ...said }: Notice, saidAt: EpochMs, isTold: boolean, now: EpochMs): boolean {
    this.forgetOwner(now);
    if (epoch < this.epoch || (epoch === this.epoch && version < this.#version)) return false;
    const wasBlocked = this.until(now) !== NEVER;
    this.epoch = epoch;
    this.#version = version;
    this.#heardAt = now;
    const { fullMs = 0, barredMs = 0, askFirstMs = 0 } = said;
    const { quota, limit, overrideMs = limit === undefined ? 0 : askFirstMs } = said;
    if (fullMs === 0 || said.changeId !== this.#changeId || !isSameLimit(quota, this.#quota))
      this.#denials.clear();
    this.#quota = quota;
    this.#penalty = said.penalty;
    this.#override = quota ?? (limit === undefined ? undefined : { limit, capacity: limit });
    this.#overrideUntil = overrideMs > 0 ? after(now, durationMs(overrideMs)) : NEVER;
    this.#changeId = said.changeId;
    this.#fullUntil = fullMs > 0 ? this.timeOf(durationMs(fullMs), now) : NEVER;
    if (this.barredUntil <= now) this.#barredSince = now;
    this.barredUntil = barredMs > 0 ? after(now, durationMs(barredMs)) : NEVER;
    this.isPenalty = said.penalty !== undefined || (this.allowance.bars && said.ordered !== true);
    this.#trustedUntil = later(this.#trustedUntil, after(saidAt, BLOCK_TRUST));
    // An owner that has yet to hear of the rule's change may block a client that has room by now.
    if ((said.changeId ?? 0) < (this.allowance.heard?.id ?? 0)) this.doubt(now);
    if (!wasBlocked) this.since = now;
    // Who has just used up the limit gets nothing silently for a while: or each isolate would add to it, window after window.
    const askFirst = durationMs(fullMs + this.allowance.rule.window * ASK_FIRST_SHARE);
    if (fullMs > 0) this.#fullFirstUntil = later(this.#fullFirstUntil, after(now, askFirst));
    if (fullMs > 0 && isTold) this.#toldUntil = later(this.#toldUntil, after(now, askFirst));
    this.ownerFirstUntil = askFirstMs > 0 ? after(now, durationMs(askFirstMs)) : NEVER;
    return true;
  }
}

const isSameLimit = (a: LimitValue | undefined, b: LimitValue | undefined): boolean =>
  a?.limit === b?.limit && a?.capacity === b?.capacity;

/**
 * One client at one isolate, once its owner was asked or was heard of: what it has spent, and how much more it may spend here.
 *
 *    spent, confirmed      cost admitted here, and the part that an answer has confirmed: both only grow
 *    leaseLimit            the limit under which the credit was granted: a request with a lower limit does not spend it
 *    recent                when the cost of the last window was admitted
 *    credit, creditUntil   a ceiling for `spent`, no balance: as the last Ask or answer has set it, and until when
 *    undecided, atSite     cost reserved for requests that other rules have yet to decide, or the site to answer
 *    promised              cost that `on_failure` admitted while other rules decide: the owner hears of it once they have
 *    blocks                the owner's word on the client: over its limit, barred, to be asked first
 *    dueAt, moreAt         the next report is due; the owner may have more to lend
 *    isOut, returns        an Ask is out; the next one gives back all that is not spent
 *
 *    fits ─────────▶ `spend`; little of what was lent is left, or the threshold is reached: `ask` in the background
 *    does not fit ─▶ full, as everyone was told? denied : `ask`, and wait ──▶ `answered` with new credit, or `unanswered`
 *
 * There are two kinds of credit, and the larger one counts. *Lent* credit comes from the owner and ends after one window at most.
 * *Silent* credit needs no owner: threshold − 1 + grace, less all that was admitted here in the last window, whoever
 * paid for it. The request that reaches the threshold makes the isolate ask. The grace, by default half the threshold, pays
 * for it and for those that come before the answer, so that they need not wait.
 *
 * An Ask says how far the isolate will go: until its answer, no request is admitted beyond that `credit`, unless `on_failure` does so.
 * A lost message costs time and never the bound, as the next Ask says everything again, and an owner counts what it lent until it
 * hears what became of it.
 */

import { overAt } from "../calendar.ts";
import { isWithin, type LimitValue, maxLimit } from "../protocol/limit.ts";
import { type Ask, type Granted, type News, SOON } from "../protocol/messages.ts";
import { isLongWindow, loanLife } from "../rules/loans.ts";
import type { Rule } from "../rules/rule.ts";
import { Recent } from "../spending.ts";
import type { DurationMs, EpochMs } from "../time.ts";
import { after, between, durationMs, earlier, later, NEVER, soonest } from "../time.ts";
import type { Allowance } from "./allowance.ts";
import { Blocks } from "./blocks.ts";
import { type Reservation, Reservations } from "./reservation.ts";
import { type Sender, WAIT_MAX } from "./sender.ts";
import { nothingUsed, type ShownUsage } from "./shown.ts";

/**
 * Credit pays for requests until so much of it is left, then more is asked for while it goes on paying. In long windows loans are small:
 * at half of one a client that loads pages would cost more calls of its owner than it has requests.
 */
export const REFILL_AT: number = 1 / 2;
export const REFILL_AT_LONG: number = 1 / 4;

/** Between two refills that brought nothing: a client near its limit must not ask for each unit that time frees. */
export const REFILL_PAUSE: DurationMs = durationMs(250);

/** A client that was away for so long is lent nothing. */
export const ACTIVE: DurationMs = durationMs(3_000);

/**
 * In long windows a loan goes back once the client has not come for so many of its usual gaps, within these bounds: an isolate
 * may end without a word, and its client would lack that credit for a window. In short ones it would be lent again all the time.
 */
export const IDLE_GAPS = 3;
export const IDLE_MIN: DurationMs = durationMs(500);
export const IDLE_MAX: DurationMs = durationMs(10_000);

/** How many moments an isolate remembers of a client that has asked its owner: what it reports should be exact. */
export const RECENT_SLOTS = 64;

/**
 * What paid for an admission. `lent`: credit that the owner knows of. `told`: silent credit, and the owner hears of that at
 * once. `silent`: silent credit, and it does not for now.
 */
export type Payment = "lent" | "silent" | "told";

/** What an isolate can say of a request's cost without asking the owner. */
export type Verdict = "fits" | "denied" | "ask";

/** The part of an Ask that says what was spent here. */
export type CreditReport = Pick<
  Ask,
  "epochSeen" | "spent" | "confirmed" | "recent" | "kept" | "credit" | "refill"
>;

/** The record of a client. */
export interface Client {
  /** The plan of the first request, if plans share the counter. `credit.allowance` has the latest one. */
  readonly rule: Rule;
  /** 128 bits that name the owner; the first 64 are the tag. */
  readonly key: string;
  /** The readable key, only where `KEY_DISPLAY` allows it. */
  label: string | undefined;
  /** With a number that is new whenever the record is made anew. */
  readonly source: string;
  /** Its entry in the table; −1 once that is gone. */
  slot: number;
  readonly credit: Credit;
  readonly sender: Sender;
  /** How much less than others it may admit silently. */
  readonly floor: (now: EpochMs) => number;
}

const NO_LIMIT: LimitValue = { limit: 0, capacity: 0 };

export class Credit {
  readonly #recent: Recent;
  /** Both count all of this record's life. */
  #spent = 0;
  #credit = 0;
  /** Lent credit ends then. */
  #creditUntil: EpochMs = NEVER;
  #lentAt: EpochMs = NEVER;
  #leaseLimit: LimitValue = NO_LIMIT;
  /** The limit in force when the last Ask left. An owner of an older release does not say which one it applied. */
  #askedLimit: LimitValue = NO_LIMIT;
  /** When a request last stated its limit; NEVER once the owner has got that. */
  #selectedAt: EpochMs = NEVER;
  /** An owner has replied, so the client's usage at other isolates is known. */
  hasReply = false;
  /** The part of `#spent` that an answer has confirmed. */
  #confirmed = 0;
  readonly #undecided = new Reservations();
  readonly #atSite = new Reservations();
  readonly #promised = new Reservations();
  /** Whether the last Ask said that something is reserved: then the owner has others wait for it. */
  #isReservedTold = false;
  /** Whether an Ask is out. It has said how far this isolate will go: `#credit`. */
  #isOut = false;
  /** The last Ask said `once`: its owner counts the grant as spent without a report. */
  #isOnce = false;
  /** Ask for more when no more than this is left. */
  #low = 0;
  #usedAt: EpochMs = NEVER;
  /** The longest time between two of its requests, of which each new one forgets half. */
  #gapMs: DurationMs = durationMs(0);
  /** An Ask is due then although nobody waits; NEVER for none. */
  #dueAt: EpochMs = NEVER;
  /** The last refill brought nothing. Something may be free then. */
  #moreAt: EpochMs = NEVER;
  /** The next Ask returns all that is not spent. */
  #returns = false;
  /** The owner wants the credit back, as a request waits for it at another isolate. */
  isRecalled = false;
  readonly blocks: Blocks;
  claimedUntil: EpochMs = NEVER;
  /** What clients are told by. */
  readonly #used: ShownUsage;

  /** @param tagLo the last 32 bits of the client's tag */
  constructor(allowance: Allowance, tagLo = 0) {
    const { rule, isBucket } = allowance;
    this.blocks = new Blocks(allowance);
    // A bucket may take longer than a window to fill again.
    this.#recent = new Recent(rule.window, RECENT_SLOTS, isBucket, rule.calendar);
    this.#used = nothingUsed(allowance, tagLo, this.#recent, (now) => this.blocks.getLimit(now));
  }

  /** The rule and limit of the request that is being decided, or else of the client's latest request here. All methods go by it. */
  get allowance(): Allowance {
    return this.blocks.allowance;
  }

  set allowance(allowance: Allowance) {
    this.blocks.allowance = allowance;
  }

  /** A request with this allowance is being decided. */
  select(allowance: Allowance, now: EpochMs): void {
    this.blocks.allowance = allowance;
    this.#selectedAt = now;
  }

  /** True if a recent request has stated `allowance`, and no reply has confirmed that the owner got it. */
  hasNewLimit(now: EpochMs): boolean {
    return between(this.#selectedAt, now) < ACTIVE;
  }

  /** The rule was changed, or its change is over. That may have lifted a penalty, so the owner has to confirm any block. */
  changed(now: EpochMs): void {
    this.blocks.doubt(now);
    this.#returnUnusableLease(now);
  }

  /** Returns a lease that was granted under a higher limit than the one in force, so that other isolates need not wait for it. */
  #returnUnusableLease(now: EpochMs): void {
    if (this.lent(now) === this.#spendable(now)) return;
    this.#credit = this.#reservedAt(now) + this.#spent;
    this.#giveBack(now);
  }

  /** That was admitted before there was a record. */
  remember(cost: number, at: EpochMs): void {
    this.#add(cost, at);
    this.#usedAt = at;
  }

  // ── Deciding ──────────────────────────────────────────────────────────────────────────────────

  /**
   * Says of a cost that there is credit for it, that a known block denies it, or that the owner has to decide.
   * @param floor what the client may have spent here before the isolate forgot it: so much less is silent
   */
  weigh(cost: number, floor: number, now: EpochMs): Verdict {
    if (cost <= this.free(floor, now)) return "fits";
    // News takes time to get here, so a block may end a little earlier than is known. Then the owner is asked.
    return this.blocks.until(now, cost) > after(now, SOON) ? "denied" : "ask";
  }

  /** A request was denied without asking. If that was for a block, and not because it costs more than there ever is, it may be due to confirm that. */
  denied(cost: number, now: EpochMs): void {
    const isBlocked = this.blocks.until(now, cost) !== NEVER;
    if (isBlocked && !this.#isOut && this.blocks.wantsConfirmation(now)) this.#askBy(now);
  }

  /**
   * Counts cost as admitted, and notes when the owner has to hear of it. Returns what paid for it.
   */
  spend(cost: number, now: EpochMs): Payment {
    const wasLent = cost <= this.lent(now);
    const isFirst = this.#isFirst;
    const gapMs = this.#usedAt === NEVER ? 0 : between(this.#usedAt, now);
    this.#gapMs = durationMs(Math.max(gapMs, Math.floor(this.#gapMs / 2)));
    this.#usedAt = now;
    this.#add(cost, now);
    if (wasLent && isFirst && this.#isOnce) {
      this.#confirm(this.#spent, now);
      return "lent";
    }
    const isDue = wasLent ? isFirst || this.#isLow(now) : this.#mustTell(now);
    // A first request of a long window is reported when its client has gone (ACTIVE), so that the owner lends nothing for it.
    if (isDue) this.#askBy(wasLent ? after(now, isFirst ? ACTIVE : this.allowance.tellMs) : now);
    return wasLent ? "lent" : isDue ? "told" : "silent";
  }

  #add(cost: number, at: EpochMs): void {
    this.#spent += cost;
    this.#recent.add(cost, at);
    this.#used.spend(cost, at);
    this.blocks.spent();
  }

  /** The owner counts `spent`, which is all that was admitted until then. */
  #confirm(spent: number, until: EpochMs): void {
    this.#confirmed = Math.max(this.#confirmed, spent);
    this.#recent.told(until);
  }

  /** Most clients of a long window never come again: the first request of one takes no loan, which would have to go back. */
  get #isFirst(): boolean {
    return this.#usedAt === NEVER && isLongWindow(this.allowance.rule.window);
  }

  #isLow(now: EpochMs): boolean {
    // Until then the owner has nothing more to lend. It need not hear of this earlier: it counts what it has granted.
    if (this.#moreAt > now) return false;
    // Credit that is about to end is renewed, too, or a steady client would wait once in each window.
    const isHalfOver = between(now, this.#creditUntil) < between(this.#lentAt, this.#creditUntil) / 2;
    return this.lent(now) <= this.#low || isHalfOver;
  }

  /** Silent credit was used. The owner hears of it if the client is claimed, or has reached the threshold here. */
  #mustTell(now: EpochMs): boolean {
    return this.claimedUntil > now || this.#recent.used(now) > this.allowance.quiet;
  }

  #askBy(at: EpochMs): void {
    this.#dueAt = soonest(this.#dueAt, at);
  }

  /** When an Ask is due although nobody waits; NEVER for none. */
  dueAt(now: EpochMs): EpochMs {
    const moreAt =
      this.#moreAt > now || (this.#moreAt !== NEVER && this.#wantsMore(now)) ? this.#moreAt : NEVER;
    return soonest(soonest(this.#dueAt, moreAt), this.#idleAt(now));
  }

  /** Who has gone needs no loan. But what was granted to the last requests counts until the owner hears when they were let in. */
  #wantsMore(now: EpochMs): boolean {
    return this.lent(now) === 0 && (!this.#isGone(now) || this.#spent > this.#confirmed);
  }

  #isGone(now: EpochMs): boolean {
    return between(this.#usedAt, now) >= ACTIVE;
  }

  /** When credit goes back because nobody uses it; NEVER if there is none, or if its time is over soon enough. */
  #idleAt(now: EpochMs): EpochMs {
    const kept = this.#reservedAt(now);
    if (this.#isOut || this.#credit - this.#spent - kept <= 0) return NEVER;
    const isLong = isLongWindow(this.allowance.rule.window);
    const idleMs = isLong ? Math.min(IDLE_MAX, Math.max(IDLE_MIN, IDLE_GAPS * this.#gapMs)) : IDLE_MAX;
    const idleAt = after(later(this.#usedAt, this.#lentAt), durationMs(idleMs));
    // A bucket whose owner hears nothing is charged for what may have been spent.
    if (this.allowance.isBucket) return earlier(idleAt, this.#creditUntil);
    return isLong ? idleAt : NEVER;
  }

  /** What may be spent without asking: the owner has counted it, or was told of it in an Ask. */
  lent(now: EpochMs): number {
    const kept = this.#reservedAt(now);
    return this.#creditUntil > now ? Math.max(0, this.#credit - this.#spent - kept) : 0;
  }

  /** The same, but 0 if it was granted under a higher limit than the one in force. */
  #spendable(now: EpochMs): number {
    return isWithin(this.#leaseLimit, this.blocks.getLimit(now)) ? this.lent(now) : 0;
  }

  /** What may be admitted without asking. */
  free(floor: number, now: EpochMs): number {
    return this.blocks.isBarred(now) ? 0 : Math.max(this.#spendable(now), this.#silent(floor, now));
  }

  #silent(floor: number, now: EpochMs): number {
    if (this.#isOut || this.blocks.askFirstUntil > now) return 0;
    return Math.max(0, this.allowance.silent - floor - this.usedOrKept(now));
  }

  /** What is left for everyone, as far as is known here. Of what is held only places are taken. */
  remaining(capacity: number, now: EpochMs): number {
    const held = this.allowance.rule.atOnce === true ? this.#reservedAt(now) : 0;
    return capacity - this.#used.cost(now) - held;
  }

  /** When all of the quota is back, as far as is known here. */
  resetAt(now: EpochMs): EpochMs {
    return this.#used.overAt(now);
  }

  /** Until when something is known or kept here that a new record would lack. */
  knownUntil(now: EpochMs): EpochMs {
    const used = this.usedOrKept(now) > 0 ? after(this.#usedAt, this.allowance.rule.window) : NEVER;
    return [this.#creditUntil, this.claimedUntil, this.blocks.knownUntil].reduce(later, used);
  }

  /** Whether it knows of the client from announcements alone: to forget that costs accuracy, never the bound. */
  isHearsay(now: EpochMs): boolean {
    return this.#reservedAt(now) === 0 && this.#spent === 0;
  }

  /** Cost admitted here in the last window, and what is kept for requests. */
  usedOrKept(now: EpochMs): number {
    return this.#reservedAt(now) + this.#recent.used(now);
  }

  // ── Requests that are not charged yet ─────────────────────────────────────────────────────────

  /** How long credit that is here can be reserved. A loan ends with its time: its owner may lend the same anew then. */
  reservableUntil(cost: number, now: EpochMs): EpochMs {
    const until = after(now, WAIT_MAX);
    return cost <= this.lent(now) ? earlier(until, this.#creditUntil) : until;
  }

  /** Reserves cost for a request that other rules have yet to decide. */
  reserve(cost: number, until: EpochMs, isOpen = false): Reservation {
    return this.#undecided.add({ cost, until, onExpiry: "free", isOpen, isExpired: false });
  }

  /**
   * Reserves cost that `on_failure` admitted, while other rules decide: or all requests that wait for them would fit together. The
   * owner never hears of it, as a denial by another rule would turn it into credit.
   */
  promise(cost: number, until: EpochMs): Reservation {
    return this.#promised.add({ cost, until, onExpiry: "free", isOpen: true, isExpired: false });
  }

  /**
   * Reserves the cost of a request that was let in until its answer is known.
   * @param before what was reserved for it until now
   */
  hold(cost: number, until: EpochMs, onExpiry: Reservation["onExpiry"], before?: Reservation): Reservation {
    if (before !== undefined && !this.#undecided.release(before)) this.#promised.release(before);
    return this.#atSite.add({ cost, until, onExpiry, isOpen: true, isExpired: false });
  }

  /**
   * A request is decided or answered: `cost` is spent, and the rest of its reservation is free again. Said after the reservation has
   * expired, this adds what was not charged then; said again, nothing. True if cost was spent, and no owner hears of it for now.
   */
  settle(one: Reservation, cost: number, now: EpochMs): boolean {
    if (this.#promised.release(one)) return cost > 0 && this.spend(cost, now) === "silent";
    this.#reservedAt(now);
    const isUndecided = this.#undecided.release(one);
    if (!isUndecided && !this.#atSite.release(one)) {
      const more = one.isExpired ? cost - (one.onExpiry === "charge" ? one.cost : 0) : 0;
      one.isExpired = false;
      return more > 0 && this.spend(more, now) === "silent";
    }
    const isSilent = cost > 0 && this.spend(cost, now) === "silent";
    // The owner takes what it gave for spent, so a report for each request under several rules would double its calls.
    const isAsExpected = isUndecided && cost > 0 && !(one.isOpen && this.#isReservedTold);
    if (this.#credit === 0 || isAsExpected) return isSilent;
    // The rest of the reservation goes back to the owner at once. If it stayed here as credit, others who need it would have to
    // wait for a recall. The report also says what was spent, so that nobody waits for that.
    this.#credit -= Math.max(0, one.cost - cost);
    this.#askBy(now);
    return false;
  }

  /** Nobody can ask for it from now on: what is held goes back, and the owner hears what was spent, and when. */
  leave(now: EpochMs): void {
    if (this.lent(now) > 0 || (this.#credit > 0 && this.#spent > this.#confirmed)) this.#giveBack(now);
  }

  /** Whether anything is reserved that only this record knows of. */
  keepsAny(now: EpochMs): boolean {
    return this.#reservedAt(now) + this.promisedAt(now) > 0;
  }

  /** The part of what is reserved that may yet be free again. */
  keptOpen(now: EpochMs): number {
    return this.#reservedAt(now) > 0 ? this.#undecided.open + this.#atSite.open : 0;
  }

  promisedAt(now: EpochMs): number {
    this.#promised.expire(now);
    return this.#promised.cost;
  }

  get #reserved(): number {
    return this.#undecided.cost + this.#atSite.cost;
  }

  /** There is no timer, so every look at the credit calls this first. */
  #reservedAt(now: EpochMs): number {
    if (this.#reserved === 0) return 0;
    for (const one of [...this.#undecided.expire(now), ...this.#atSite.expire(now)]) {
      if (one.onExpiry === "free") this.#credit = Math.max(0, this.#credit - one.cost);
      else this.#add(one.cost, one.until);
      if (this.#credit > 0 || this.#isOnce) this.#askBy(now);
      // The limit may be full only because the owner counts this cost.
      if (one.onExpiry === "free") this.blocks.doubt(now);
    }
    return this.#reserved;
  }

  #giveBack(now: EpochMs): void {
    this.#returns = true;
    this.#askBy(now);
  }

  // ── The owner ─────────────────────────────────────────────────────────────────────────────────

  /**
   * Says in an Ask what was spent here, and how far the isolate will go. From now on no more than its `credit` is spent here until the answer.
   * @param isWaited whether requests wait: what is left cannot pay for them, so it goes back and counts towards the answer
   * @param floor as for `weigh`
   */
  ask(isWaited: boolean, now: EpochMs, floor = 0): CreditReport {
    const idleAt = this.#idleAt(now);
    if (idleAt !== NEVER && idleAt <= now) this.#returns = true;
    const kept = this.#reservedAt(now);
    const lent = this.#spendable(now);
    const silent = this.#silent(floor, now);
    const left = isWaited || this.#returns ? 0 : Math.max(lent, silent);
    const isNew = left > lent || (kept > 0 && this.#creditUntil <= now);
    if (isNew) {
      const { rule } = this.allowance;
      this.#creditUntil = after(now, loanLife(rule.window, between(now, overAt(rule, now))));
    }
    this.#credit = this.#spent + kept + left;
    const { limit, capacity } = this.blocks.getLimit(now);
    this.#askedLimit = { limit, capacity };
    if (left > lent) this.#leaseLimit = this.#askedLimit;
    else if (left === 0) this.#leaseLimit = NO_LIMIT;
    const refill = !this.#returns && !(isWaited ? this.#isFirst : this.#isGone(now));
    this.#returns = false;
    this.isRecalled = false;
    this.#dueAt = NEVER;
    this.#moreAt = NEVER;
    this.#isOut = true;
    this.#isOnce = false;
    this.#isReservedTold = kept > 0;
    this.blocks.forgetOwner(now);
    return {
      epochSeen: this.blocks.epoch,
      spent: this.#spent,
      confirmed: this.#confirmed,
      recent: this.#recent
        .list(now)
        .map(({ at, cost }) => ({ agoMs: durationMs(Math.max(0, between(at, now))), cost })),
      kept,
      credit: this.#credit,
      refill,
    };
  }

  /**
   * Takes the credit that an answer gives, and what it says of blocks. Returns what it pays for the requests that waited: the caller keeps
   * that for them before anything else is decided.
   */
  answered(
    { spent, kept, codeLimit, once = false }: Ask,
    answer: Granted,
    sentAt: EpochMs,
    now: EpochMs,
  ): number {
    this.#isOut = false;
    this.#isOnce = once;
    this.#confirm(spent, sentAt);
    this.#credit = answer.credit;
    this.#creditUntil = after(sentAt, answer.creditMs);
    this.#lentAt = now;
    this.hasReply = true;
    if (this.#selectedAt <= sentAt) this.#selectedAt = NEVER;
    const { limit, quota = limit === undefined ? this.#askedLimit : { limit, capacity: limit } } = answer;
    // The new credit includes what the Ask kept of the previous lease.
    this.#leaseLimit = maxLimit(this.#leaseLimit, quota);
    if (this.allowance.requestLimit === "unknown" && codeLimit === undefined)
      this.allowance = this.allowance.forRequest("unknown", answer.codeLimit, now);
    if (answer.sources !== undefined) this.allowance.observe(answer.sources, now);
    const { remaining, resetMs } = answer;
    this.#used.hear({ remaining, quota, overAt: after(now, resetMs), since: this.#spent - spent }, now);
    // The limit can be full before anybody was denied. Isolates do not deny then (`News.undenied`), so the next request asks, the owner
    // denies it, and everyone hears that.
    const isDenied = answer.retryMs.some((ms) => ms > 0);
    this.blocks.learn(answer, sentAt, isDenied, now);
    if (answer.moreMs !== undefined)
      this.#moreAt = after(now, durationMs(Math.max(answer.moreMs, REFILL_PAUSE)));
    return answer.credit - spent - kept;
  }

  /** After the requests that waited took their part: from how much on the next refill is due. */
  refilled(now: EpochMs): void {
    const share = isLongWindow(this.allowance.rule.window) ? REFILL_AT_LONG : REFILL_AT;
    this.#low = Math.floor(this.lent(now) * share);
  }

  /** When the first was admitted of what is remembered; `now` if nothing is. */
  firstAt(now: EpochMs): EpochMs {
    const first = this.#recent.list(now).at(-1);
    return first === undefined ? now : after(first.at, durationMs(-(first.spanMs ?? 0)));
  }

  /** The Ask or its answer was lost. The next Ask says everything again. */
  unanswered(): void {
    this.#isOut = false;
  }

  /**
   * @param isRecalled whether this isolate is asked to return what it holds
   * @param pauseMs a report may wait so long: a claim must not bring every isolate to the owner at once
   */
  hear(news: News, isRecalled: boolean, pauseMs: DurationMs, now: EpochMs): void {
    if (news.sources !== undefined) this.allowance.observe(news.sources, now);
    const isReleased = news.released === true && !this.blocks.isKnown(news);
    this.blocks.learn(news, now, news.undenied !== true, now);
    // An override may have been lowered or removed.
    this.#returnUnusableLease(now);
    this.claimedUntil = later(this.claimedUntil, after(now, news.claimedMs));
    // If the count began anew, its owner counts no more what it had granted, and has to hear when that is spent.
    // Its last report may have been put off until then.
    const isToTell = news.tell === true || (isReleased && this.#moreAt > now);
    if (isReleased) {
      this.#moreAt = NEVER;
      const quota = this.blocks.getLimit(now);
      this.#used.hear({ remaining: quota.capacity, quota, overAt: now, since: 0 }, now);
    }
    if (isRecalled) {
      this.isRecalled = true;
      this.#giveBack(now);
    }
    // Silent credit paid for more than the owner knows of: all up to `#credit` while that lasts, and what it has confirmed after that.
    else if (this.#spent > (this.#creditUntil > now && !isToTell ? this.#credit : this.#confirmed))
      this.#askBy(after(now, pauseMs));
  }
}

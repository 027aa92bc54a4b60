/** The answer to an Ask: credit for the requests that wait, the word on each of the others, and a loan for those to come. */

import { type Ask, SOON } from "../protocol/messages.ts";
import { capacity } from "../rules/capacity.ts";
import { isLongWindow, loansMax } from "../rules/loans.ts";
import { LEASE_AUTO } from "../rules/policy.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, earlier } from "../time.ts";
import type { Account } from "./account.ts";
import { countedOf, fitsFrom, OPEN_RETRY, quotaOf } from "./quota.ts";
import type { Room } from "./turns.ts";

/**
 * A loan takes this part of what the budget for loans has left: with more of it, requests at other isolates wait; with less, isolates ask
 * more often.
 */
export const LOAN_SHARE: number = 1 / 3;
/**
 * In long windows the budget is small, and few clients need a second loan. An owner that has much to do lends as much, so that isolates
 * ask seldom. If it lent all, the other isolates would ask for each request, and keep it busy for good.
 */
export const LOAN_SHARE_LONG: number = 1 / 2;

/**
 * Credit that was taken back for one isolate is lent to no other for about as long as a recall takes: or requests would wait for one
 * recall after the other.
 */
export const SCARCE: DurationMs = durationMs(300);

/** Of a request that may fit once others have returned what they hold, or in a moment: the isolate is to ask again. */
export const AGAIN = durationMs(0);

export interface Grant {
  /** Cost of the waiting requests that are granted: in order, each whole or not at all. */
  readonly paid: number;
  /** The part of it that comes back if another rule denies its request. */
  readonly open: number;
  /** For each of the others, in order, when it would fit; or AGAIN. */
  readonly retryMs: readonly DurationMs[];
  /** Credit for requests to come. */
  readonly lent: number;
  /** Whether somebody else's credit is needed. */
  readonly needsRecall: boolean;
  /** If one is told AGAIN: when there is more to say at the latest. */
  readonly wakeAt: EpochMs;
}

/** Cost that was told AGAIN, by the cost of each request. */
export type Awaited = Map<number, number>;

export interface Circumstances {
  /** False while other Asks wait: what is left is theirs. */
  readonly mayLend: boolean;
  /** What the same Ask was given before: its answer may have been lost, so it is given again, and no more. */
  readonly given: number | undefined;
  /** Cost that the Asks before this one wait for. What this one has to wait for is added. */
  readonly awaited: Awaited;
}

/** The part of an Ask that decides what it is granted. */
type Wish = Pick<Ask, "source" | "want" | "wantOpen" | "isLast" | "refill">;

/** Decides what an Ask gets: credit for requests that wait, a loan for those to come, or the time when they would fit. */
export function grant(account: Account, ask: Wish, circumstances: Circumstances, now: EpochMs): Grant {
  const { mayLend, given, awaited } = circumstances;
  const { shares } = account;
  const forTurns = shares.turns.awaited(now);
  const free = freeOf(account, now) - forTurns;
  const most = given ?? free;
  let paid = 0;
  let open = 0;
  const unpaid: UnpaidRequest[] = [];
  const openPlaces = new Set(ask.wantOpen);
  for (const [place, cost] of ask.want.entries()) {
    const isOpen = openPlaces.has(place);
    if (paid + cost > most) unpaid.push({ cost, isOpen });
    else {
      paid += cost;
      if (isOpen) open += cost;
    }
  }
  const isScarce = forTurns > 0 || after(shares.neededAt, SCARCE) > now;
  const isLoan = ask.refill && mayLend && !isScarce && given === undefined && unpaid.length === 0;
  const lent = isLoan ? loan(account, free - paid) : 0;
  return { paid, open, lent, ...waitOf(account, ask, unpaid, { paid, open }, awaited, now) };
}

/** Cost that fits beside all that is spent, lent and held; negative beyond the limit. */
function freeOf(account: Account, now: EpochMs): number {
  if (account.barredUntil > now) return 0;
  return capacity(quotaOf(account)) - countedOf(account, account.shares.unreported(now), now);
}

interface UnpaidRequest {
  readonly cost: number;
  /** Another rule may yet deny the request. */
  readonly isOpen: boolean;
}

/**
 * The word on each request that is not paid for. It is denied where the limit is spent, and is to ask again where others
 * merely hold what it needs, or may yet not be charged for it, or where it fits in a moment.
 */
function waitOf(
  account: Account,
  { source, isLast }: Wish,
  unpaid: readonly UnpaidRequest[],
  { paid, open }: Pick<Grant, "paid" | "open">,
  awaited: Awaited,
  now: EpochMs,
): Pick<Grant, "retryMs" | "needsRecall" | "wakeAt"> {
  const { policy, shares, barredUntil } = account;
  const isHeld = shares.holders(source).length > 0;
  const isKept = open > 0 || shares.all.get(source)?.paid?.open !== undefined || shares.turns.held > 0;
  // A client comes back at the time that it was told. Requests reported since may have moved that by `lateMs`: it should wait, not be denied.
  const soon = after(now, durationMs(Math.max(SOON, shares.lateMs)));
  const before = paid - open + shares.turns.awaited(now);
  let wakeAt = shares.nextLook(now);
  let needsRecall = false;
  const retryMs = unpaid.map(({ cost, isOpen }) => {
    const fitsAt = fitsFrom(account, cost, before + goesFirst(awaited, cost), now);
    const isElsewhere = fitsAt <= now && (isHeld || isKept);
    if (policy.waits === true || (!isElsewhere && (fitsAt > soon || barredUntil > now)))
      return durationMs(Math.max(1, between(now, fitsAt)));
    if (isElsewhere && isLast === true && !shares.hasAnswers(source, now)) return OPEN_RETRY;
    if (isElsewhere) needsRecall = isHeld;
    // If it fits already, it lacks the room of a grant whose time nobody reported: that comes within ONCE_LIFE.
    else wakeAt = earlier(wakeAt, fitsAt > now ? fitsAt : after(now, SOON));
    // Requests behind this one may not count on its room, unless another rule may yet deny it.
    if (!isOpen) awaited.set(cost, (awaited.get(cost) ?? 0) + cost);
    return AGAIN;
  });
  return { retryMs, needsRecall, wakeAt };
}

/**
 * Cost that was told AGAIN before a request and gets its room first: or requests that cannot fit would wait for one recall after the
 * other. A larger cost may turn out not to fit, and then leaves room for a smaller one.
 */
function goesFirst(awaited: Awaited, cost: number): number {
  let sum = 0;
  for (const [each, all] of awaited) if (each <= cost) sum += all;
  return sum;
}

/** The account's room, as turns need to know it. */
export const roomOf = (account: Account, now: EpochMs): Room => {
  const { shares } = account;
  const fitsAt = (cost: number): EpochMs => fitsFrom(account, cost, shares.turns.held, now);
  const fits = (cost: number): boolean => cost <= freeOf(account, now);
  const isHeld = (cost: number): boolean => shares.holders("").length > 0 || !fits(cost);
  return { fits, fitsAt, wouldFit: (cost) => fitsAt(cost) <= now && isHeld(cost) };
};

/** Credit that may be lent in addition to all that is lent. */
export const budgetOf = (account: Account): number =>
  loansMax(quotaOf(account).limit, account.policy.grid.lengthMs) - account.shares.lent;

/**
 * Credit for requests to come, which then need not wait. A loan is a part of what the budget for loans has left (LOAN_SHARE). Nor is it
 * more than the client has left, of which several isolates share half.
 */
function loan(account: Account, left: number): number {
  const { lease = 0, grid } = account.policy;
  const budget = budgetOf(account);
  if (lease === 0 || left <= 0 || budget <= 0) return 0;
  const isolates = Math.max(1, account.shares.all.size);
  const part = isolates === 1 ? 1 : 1 / (2 * isolates);
  const most = Math.ceil(left * Math.min(part, lease === LEASE_AUTO ? 1 : lease));
  const share = account.isBusy || isLongWindow(grid.lengthMs) ? LOAN_SHARE_LONG : LOAN_SHARE;
  return Math.min(most, Math.ceil(budget * share));
}

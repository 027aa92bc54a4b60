/** What the end of a period, a change of window and a reset do to the ledger (rules 8 to 10). */
import { CREDIT_REFUND_TTL, type Lots } from "../../protocol/credits.ts";
import { after, type EpochMs, later } from "../../time.ts";
import type { Account, CarriedUsage } from "../account.ts";
import { getOwnLimit } from "../quota/period-quota.ts";
import {
  addFigures,
  changeLog,
  changePostings,
  depositCredits,
  type Filter,
  getPeriod,
  hasPeriods,
  isCounted,
  isHeld,
  isPurchase,
  listPostings,
  openLedger,
  post,
  sumPostings,
  updateLedger,
} from "./ledger.ts";
import { settleUp } from "./payments.ts";
import { getCreditsExpiry, openCredits } from "./purchases.ts";
import { countPlanUsage, getFreeTopUp, spendsTopUpOf, sumLog } from "./quota.ts";
import { type Ledger, type Period, type Posting, SET_COUNT } from "./state.ts";

/** Takes the postings out of the counter. Usage that no plan has paid for must take no other window's quota. */
function leaveCounter(account: Account, isLogShared: boolean, now: EpochMs): void {
  for (const { at, amount } of isLogShared ? listPostings(account).filter(isCounted) : []) {
    changeLog(account, { at, cost: -amount }, now);
  }
  changePostings(account, isCounted, { state: "left" });
}

/** The counter and the top-up go on in a period with other bounds, as after a new anchor or a move. */
export function movePeriod(account: Account, ledger: Ledger, period: Period, now: EpochMs): void {
  changePostings(account, (one) => isCounted(one) || one.end === ledger.end, { end: period.end });
  updateLedger(account, period, now);
}

/** Brings the ledger to the period that contains `now`, and drops what has expired. */
export function advanceLedger(account: Account, now: EpochMs): void {
  const { ledger, credits } = account;
  if (ledger === undefined) {
    return;
  }

  // A clock that has gone back reopens no period.
  const { start, end, topUp } = ledger;
  const period = hasPeriods(account) ? getPeriod(account, later(now, start)) : ledger;
  if (period.end !== end && end <= now) {
    const ended = { start, end, topUp, planUsage: Math.max(0, countPlanUsage(account, ledger)) };
    leaveCounter(account, account.policy.windows !== undefined, now);
    updateLedger(account, { ...period, topUp: 0, previous: end === period.start ? ended : undefined }, now);
  } else if (period.end !== end || period.start !== start) {
    movePeriod(account, ledger, period, now);
  }

  const isRefundable: Filter = (one) => after(one.end, CREDIT_REFUND_TTL) > now;
  if (ledger.isUnnoted || !ledger.postings.every(isRefundable)) {
    addFigures(account, 0, ledger.isUnnoted && end > now ? NaN : 0, 0);
    const postings = listPostings(account).filter(isRefundable);
    updateLedger(account, { postings, isUnnoted: undefined }, now);
  }

  if (credits !== undefined && (credits.lots[0]?.until ?? now) <= now) {
    account.credits = { ...credits, lots: credits.lots.filter(({ until }) => until > now) };
    account.credits = getCreditsExpiry(account) > now ? account.credits : undefined;
  }
}

/** Turns the top-up's postings into those of credits, and returns what is left of it. The caller adds that to a balance. */
export function convertTopUp(account: Account, now: EpochMs): Lots {
  const { ledger, carried } = account;
  if (!ledger?.topUp) {
    return [];
  }

  const lot = { amount: getFreeTopUp(account, ledger), until: later(ledger.end, carried?.until ?? now) };
  // They still return after other credits (rule 7).
  const spent = ledger.postings.filter(spendsTopUpOf(ledger));
  const converted = spent.map((one): Posting => ({ ...one, source: "credit", until: lot.until }));
  const others = ledger.postings.filter((one) => !spent.includes(one));
  updateLedger(account, { topUp: 0, postings: [...converted, ...others] }, now);
  return [lot];
}

/** Call this when another window has become active. A top-up must neither end with a shorter window, nor be renewed by a longer one. */
export function leaveWindow(account: Account, now: EpochMs): void {
  if (account.ledger?.topUp) {
    openCredits(account, account.ledger.stamp, now);
    depositCredits(account, convertTopUp(account, now), now);
  }

  leaveCounter(account, true, now);
  changePostings(account, (one) => isPurchase(one) && one.state === "left", { state: "closed" });
  changePostings(account, isPurchase, { limit: 0 });
  account.ledger &&= { ...account.ledger, ...getPeriod(account, now), previous: undefined };
}

/** Call this when the log has been emptied. The spent top-ups are whole again. */
export function resetLedger(account: Account): void {
  changePostings(account, (one) => !isHeld(one), { state: "reset" });
  account.ledger &&= { ...account.ledger, previous: undefined };
}

/** A set count above the plan's limit takes the top-up. */
export function takeTopUp(account: Account, count: number, at: EpochMs): void {
  const [{ ledger }, limit] = [account, getOwnLimit(account)];
  if (ledger !== undefined && limit > 0) {
    const { start, end } = ledger;
    const amount = Math.min(count - limit, getFreeTopUp(account, ledger));
    post(account, { source: "top-up", amount, at, start, end, state: "counted", limit, ticket: SET_COUNT });
  }
}

/** Ends a carried top-up, and `amount` of the oldest usage, the plan's first. The quota that this frees pays only for a debt. */
export function expireUnits(account: Account, { amount, topUp }: CarriedUsage, now: EpochMs): void {
  const ledger = openLedger(account, now);
  const isSpent = spendsTopUpOf(ledger);
  const lasting = Math.max(0, sumPostings(account, isSpent) - topUp);
  changePostings(account, isSpent, { until: now }, Infinity, lasting);
  updateLedger(account, { topUp: Math.max(0, ledger.topUp - topUp) }, now);

  const staying = Math.max(0, sumLog(account, ledger) - amount);
  changePostings(account, isCounted, { state: "closed" }, Infinity, staying);
  changeLog(account, { at: now, cost: -amount }, now);

  const isOverage: Filter = (one) => isCounted(one) && !isPurchase(one);
  changeLog(account, { at: now, cost: -sumPostings(account, isOverage) }, now);
  changePostings(account, isOverage, { state: "closed" });
  changePostings(account, isCounted, { limit: 0 });
  settleUp(account, now);
}

/** Gives the current period what is left of the previous one's top-up, up to `max`. Returns that amount. */
export function continueTopUp(account: Account, max: number, now: EpochMs): number {
  const previous = account.ledger?.previous;
  const topUp = previous ? Math.min(max, getFreeTopUp(account, previous)) : 0;
  if (topUp > 0) {
    updateLedger(account, { topUp }, now);
  }
  return topUp;
}

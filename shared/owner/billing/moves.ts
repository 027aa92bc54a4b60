/** The ledger of an account that moves to another address. */

import type { Lots } from "../../protocol/credits.ts";
import type { Place } from "../../protocol/move.ts";
import { type EpochMs, earlier } from "../../time.ts";
import type { Account } from "../account.ts";
import {
  changePostings,
  depositCredits,
  getPeriod,
  hasPeriods,
  isCounted,
  isHeld,
  isPurchase,
  listPostings,
} from "./ledger.ts";
import { movePeriod } from "./periods.ts";
import { openCredits } from "./purchases.ts";
import { getFreeTopUp } from "./quota.ts";
import type { Ledger, Posting } from "./state.ts";

/** Divides a ledger into the part that stays and the part that leaves. The postings of a purchase go where that purchase does. */
export function splitLedger(ledger: Ledger, takesCredits: boolean, takesTopUp: boolean): Ledger[] {
  const leaves = { overage: true, credit: takesCredits, "top-up": takesTopUp };
  return [false, true].map((isLeaving) => ({
    ...ledger,
    topUp: takesTopUp === isLeaving ? ledger.topUp : 0,
    postings: ledger.postings.filter(({ source }) => leaves[source] === isLeaving),
  }));
}

export interface LedgerMerge {
  readonly isAlike: boolean;
  /** True if the account now has the arriving counter. */
  readonly isTaken: boolean;
  /** True if the account's own usage is then added to that counter. */
  readonly addsOwnUsage: boolean;
  /** What was left of the arriving top-up, if it has become credits. */
  readonly converted: Lots;
}

/** Adds the arriving postings and top-ups. Call this once the account has its final window and its counter. */
export function mergeLedgers(
  account: Account,
  arriving: Account,
  place: Place,
  merge: LedgerMerge,
  now: EpochMs,
): void {
  const { isAlike, isTaken, addsOwnUsage, converted } = merge;
  const { hashId, owners, keyId } = place;
  const stamp = { by: "code", at: now, hashId, owners, keyId };
  if (converted.length > 0) {
    openCredits(account, stamp, now);
    depositCredits(account, converted, now);
  }

  // Counted postings need the time under which the merged log has their usage. If it lacks that usage, they are closed.
  const period = getPeriod(account, now);
  const [redated, closed] = [{ at: now }, { state: "closed" }] as const;
  const isShifted = hasPeriods(account) && arriving.ledger?.end !== period.end;
  changePostings(account, isCounted, isTaken ? (addsOwnUsage ? redated : closed) : {});
  changePostings(arriving, isCounted, isTaken ? (isShifted ? redated : {}) : closed);
  changePostings(arriving, (one) => isShifted && isPurchase(one) && one.state === "left", closed);
  const previous = (isTaken ? arriving : account).ledger?.previous;
  for (const one of isAlike ? [account, arriving] : [account]) {
    if (one.ledger !== undefined && hasPeriods(account)) {
      movePeriod(one, one.ledger, period, now);
    }
  }

  // Under another kind of window, all payers are final, and a refund in a later period must not reach them.
  const close = (one: Posting): Posting =>
    isHeld(one)
      ? { ...one, limit: 0 }
      : { ...one, end: earlier(one.end, period.end), state: one.state === "reset" ? "reset" : "closed" };
  const postings = [
    ...listPostings(account),
    ...listPostings(arriving).map((one) => (isAlike ? one : close(one))),
  ];
  const ledger = {
    ...period,
    topUp: (account.ledger?.topUp ?? 0) + (arriving.ledger?.topUp ?? 0),
    stamp: account.policy.windows && stamp,
    postings: postings.filter(({ source }) => source !== "credit" || account.credits),
    previous: previous?.end === period.start ? previous : undefined,
  };

  // If both accounts have spent the same top-up, it counts as bought twice.
  const overspent = Math.max(0, -getFreeTopUp({ ...account, ledger }, ledger));
  account.ledger = { ...ledger, topUp: ledger.topUp + overspent };
}

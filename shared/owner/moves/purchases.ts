/** Adds what an arriving account has bought: its credits with their reservations and periods, and its top-ups. */

import { getAlignmentAt } from "../../calendar.ts";
import type { Place } from "../../protocol/move.ts";
import { hashVersion } from "../../rules/ids/rule-versions.ts";
import { LIMIT_MAX } from "../../rules/parsing/rule-schema.ts";
import { type EpochMs, earlier, windowAt, windowStart } from "../../time.ts";
import type { Account, StoredRecord } from "../account.ts";
import { countClaimedQuota } from "../billing/overage.ts";
import { applyTopUp } from "../commands/adjustments.ts";
import { getMovedId, listRecords } from "../commands/idempotency.ts";
import { appendLots, deposit, withdraw } from "../credits/balance.ts";
import { acceptCounter, openCredits } from "../credits/credits.ts";
import { listHeldCredits } from "../credits/holds.ts";
import type { CreditPeriod, Credits } from "../credits/state.ts";
import { depositTransfer } from "../credits/transfer.ts";
import { updateTransferLog } from "../credits/transfer-log.ts";
import { getLastExpiry } from "../quota/period-quota.ts";
import { getOwnLimit, getPeriodEnd, getTopUpExpiry } from "../quota/quota.ts";
import { ADOPTED_SUM, ADOPTED_TOP_UP, deleteNote, listNotes, readAmount, writeNotes } from "./notes.ts";

/** Deposits the balance, and takes over the reservations. Returns false if no credits have arrived. */
export function depositCredits(account: Account, arriving: Account, now: EpochMs): boolean {
  const { outgoing, received = [] } = arriving.transfers ?? {};
  const { known = [], copy, isOpen } = account.transfers ?? {};
  let hasCredits = false;
  if (outgoing !== undefined && arriving.credits !== undefined) {
    // A balance that this account has had, and that never came from here, is a copy that an import of version 0.3.0 has made.
    const isCopy =
      copy === undefined && received.length === 0 && outgoing.origins.some((at) => known.includes(at));
    const transfer = isCopy ? { ...outgoing, lots: [], owed: 0, purchases: [] } : outgoing;
    hasCredits = depositTransfer(account, transfer, now) === undefined && !isCopy;
    updateTransferLog(account, { isOpen }, now);
  }

  const { queue } = account.leases;
  const { all, expired } = arriving.leases.queue;
  const slots = all.filter(({ ticket }) => queue.find(ticket) === undefined);
  queue.all = [...queue.all, ...slots.map((slot) => (hasCredits ? slot : { ...slot, credits: undefined }))];
  queue.expired = [...queue.expired, ...expired].sort((a, b) => a.at - b.at);

  // The transfer includes the credits that the reservations hold.
  for (const { amount, until } of hasCredits ? listHeldCredits(arriving) : []) {
    const credits = openCredits(account, undefined, now);
    account.credits = until > now ? { ...credits, ...withdraw(credits, amount, until) } : credits;
  }
  return hasCredits;
}

interface PeriodMerge {
  /** The account's credits before the move. */
  readonly ownCredits: Credits | undefined;
  readonly isAlike: boolean;
  /** True if the account now has the arriving counter. */
  readonly isTaken: boolean;
}

/**
 * Takes over the record of what credits have paid for, so that refunds and settlements still return them.
 * @param arriving `undefined` if it has brought no credits
 */
export function mergeCreditPeriods(
  account: Account,
  arriving: Account | undefined,
  { ownCredits, isAlike, isTaken }: PeriodMerge,
  now: EpochMs,
): void {
  const { policy, credits } = account;
  if (credits === undefined) {
    return;
  }

  // Each current period goes on until the end of this account's window.
  const alignment = getAlignmentAt(policy, now);
  const [start, end] = [windowStart(alignment, windowAt(alignment, now)), getPeriodEnd(policy, now)];
  const continuePeriod = (period: CreditPeriod, keepsCount: boolean): CreditPeriod =>
    period.end <= now || (period.end === end && keepsCount)
      ? period
      : {
          ...period,
          start: earlier(period.start, start),
          end,
          own: keepsCount ? period.own : period.counted,
        };

  const all = [
    ...(ownCredits?.periods ?? []).map((period) => continuePeriod(period, true)),
    ...(arriving?.credits?.periods ?? []).map((period) => continuePeriod(period, isAlike)),
  ];
  const byEnd = Map.groupBy(all.length > 0 ? all : credits.periods, (period) => period.end);
  const periods = Array.from(byEnd.values(), (group) => group.reduce(joinPeriods)).sort(
    (a, b) => a.end - b.end,
  );
  const { spent, warned, skipped } = arriving?.credits ?? credits;
  account.credits = { ...credits, periods, spent, warned, skipped };

  // Only a counter that arrives with its own periods is exactly what those have paid for.
  if (!isTaken || arriving === undefined || ownCredits !== undefined) {
    account.usage = account.usage.filter(({ at }) => getLastExpiry(policy, at) > now);
    acceptCounter(account, false);
  }
}

const joinPeriods = (one: CreditPeriod, other: CreditPeriod): CreditPeriod => ({
  ...one,
  start: earlier(one.start, other.start),
  logged: one.logged + other.logged,
  counted: one.counted + other.counted,
  own: one.own + other.own,
  paid: appendLots(one.paid, other.paid),
  noted: (one.noted ?? 0) + (other.noted ?? 0),
});

const getTopUpId = (account: Account): string =>
  hashVersion(`top-up.${account.key}.${getTopUpExpiry(account)}`);

/** Splits the top-ups by the address at which they were bought. Only older rows have copies from another. */
function listTopUps(account: Account, now: EpochMs): StoredRecord[] {
  const amount = (account.topUp?.amount ?? 0) - readAmount(account, ADOPTED_SUM, now);
  const own: StoredRecord[] =
    amount > 0 ? [[getTopUpId(account), ADOPTED_TOP_UP, amount, getTopUpExpiry(account)]] : [];
  return [...own, ...listNotes(account, ADOPTED_TOP_UP, now)];
}

/** Returns the part of the arriving top-ups that the account lacks. Call this before the idempotency keys are merged. */
export function takeNewTopUps(account: Account, arriving: Account, now: EpochMs): number {
  if (arriving.topUp === undefined) {
    return 0;
  }

  const known = new Map(listTopUps(account, now).map(([id, , amount]) => [id, amount]));
  const added = listTopUps(arriving, now).map(([id, , amount]) => Math.max(0, amount - (known.get(id) ?? 0)));

  // A payment's webhook may have reached both accounts.
  const keys = new Set(listRecords(account, now).map(([id]) => id));
  const doubled = listRecords(arriving, now).flatMap(([id, type, amount]) =>
    type === "top-up" && keys.has(id) && !keys.has(getMovedId(id, type)) ? -amount : [],
  );

  // The source has given up its top-ups, so this account's copy of them is now the original.
  const sourceId = getTopUpId(arriving);
  const copiedSum = readAmount(account, ADOPTED_SUM, now) - readAmount(account, sourceId, now);
  deleteNote(account, sourceId);
  deleteNote(account, ADOPTED_SUM);
  if (copiedSum > 0) {
    writeNotes(account, [[ADOPTED_SUM, ADOPTED_SUM, copiedSum, getTopUpExpiry(account)]], now);
  }

  const total = [...added, ...doubled].reduce((sum, amount) => sum + amount, 0);
  return Math.max(0, Math.min(total, LIMIT_MAX - (account.topUp?.amount ?? 0)));
}

/** Under a window of another length, what is left of the top-ups becomes credits that expire when those would have. */
export function mergeTopUps(
  account: Account,
  arriving: Account,
  amount: number,
  place: Place,
  { isAlike, isTaken }: PeriodMerge,
  now: EpochMs,
): void {
  const { hashId, owners, keyId } = place;
  const stamp = { by: "code", at: now, hashId, owners, keyId };
  if (isAlike && amount > 0) {
    // `applyTopUp` would charge the credits under a limit without the top-up, which makes what they have paid for final.
    const { topUp } = arriving;
    if (isTaken && account.topUp === undefined && amount === topUp?.amount) {
      account.topUp = { ...topUp, at: now, stamp: topUp.stamp && stamp };
      return;
    }
    applyTopUp(account, amount, stamp, now, Math.min(amount, arriving.topUp?.spent ?? 0));
    return;
  }

  // Under a limit of 0, the quota has no top-up, and no reservation can have counted on one.
  const { amount: total = 0, spent = 0 } = arriving.topUp ?? {};
  const limit = getOwnLimit(arriving);
  const unspent = Math.min(
    amount,
    total - spent,
    limit > 0 ? limit - countClaimedQuota(arriving, now) : total,
  );
  if (unspent > 0) {
    const credits = openCredits(account, stamp, now);
    const until = arriving.carried?.until ?? getTopUpExpiry(arriving);
    account.credits = { ...credits, ...deposit(credits, [{ amount: unspent, until }], now) };
  }
}

/**
 * The stored form of purchases. A row has the ledger in one field. It also has the sums that version 0.12.0 reads, because a rollback
 * must keep the data. That version drops `ledger` when it writes, so a row without one is converted (`legacy-ledger.ts`).
 */
import { earlier, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getHeldCost, getLastUsableAt, getOpenCost } from "../leases/leases.ts";
import { getOwnLimit } from "../quota/period-quota.ts";
import { sumLots } from "./balance.ts";
import { contains, isCounted, isHeld, isPurchase, listPostings, sumPostings } from "./ledger.ts";
import { convertToLedger } from "./legacy-ledger.ts";
import { addHeldCredits, getSpentCredits, spendsTopUpOf, sumLog } from "./quota.ts";
import type { Credits, Ledger, Posting } from "./state.ts";
import type { BillingFields, CreditRecord } from "./stored-fields.ts";

const toLots = (postings: readonly Posting[]): object[] =>
  postings.map(({ amount, until }) => ({ amount, until }));

/** Version 0.12.0 charges credits for whatever its periods have not counted, so the current one includes leases and grants. */
function encodePeriods(account: Account, ledger: Ledger): object[] {
  const spent = ledger.postings.filter((one) => one.source === "credit" && !isHeld(one));
  const byEnd = Map.groupBy(spent, (one) =>
    one.at >= ledger.start ? ledger.end : earlier(ledger.start, one.end),
  );
  byEnd.set(ledger.end, byEnd.get(ledger.end) ?? []);

  let counted = sumLog(account, ledger);
  for (const record of account.leases.all.values()) {
    counted += contains(ledger, getLastUsableAt(record)) ? getHeldCost(record) - getOpenCost(record) : 0;
  }
  const limit = getOwnLimit(account);
  const current = {
    start: ledger.start,
    limit: limit && limit + ledger.topUp,
    counted,
    own: Math.max(0, counted - getSpentCredits(account)),
    returnable: sumLots(spent.filter((one) => isCounted(one) && one.limit >= limit)),
  };

  // Under the highest limit, no late report spends credits.
  const ended = { limit: Number.MAX_SAFE_INTEGER, logged: 0, counted: 0, leased: 0, own: 0, returnable: 0 };
  const periods = Array.from(byEnd, ([end, postings]) => ({
    start: Math.min(...postings.map(({ start }) => start)),
    end,
    ...ended,
    ...(end === ledger.end && current),
    paid: toLots(postings),
    noted: sumLots(postings),
  }));
  return periods.sort((a, b) => a.end - b.end);
}

export function encodeCredits(account: Account, credits: Credits): object {
  const held = listPostings(account).filter((one) => one.source === "credit" && isHeld(one));
  const byTicket = Map.groupBy(held, ({ ticket }) => ticket);
  const slots = Array.from(byTicket, ([ticket, postings]) => [ticket, toLots(postings)]);
  const { lots, owed } = credits;
  return {
    ...credits,
    ...addHeldCredits(account, credits, NEVER),
    holds: account.leases.queue.all.length + held.length > 0 ? { lots, owed, slots } : undefined,
    periods: encodePeriods(account, account.ledger as Ledger),
  };
}

/** Returns the fields that only the row of an account with a ledger has. */
export function encodeLedger(account: Account, ledger: Ledger): object {
  const { start, topUp: amount, stamp, postings } = ledger;
  const spent = sumPostings(account, (one) => spendsTopUpOf(ledger)(one) && isCounted(one));
  const base = Math.max(0, sumLog(account, ledger) - getSpentCredits(account) - spent);

  // Version 0.12.0 expects the overage that the counter includes at the end.
  const overage = postings
    .filter((one) => !isPurchase(one))
    .sort((a, b) => Number(isCounted(a)) - Number(isCounted(b)) || a.end - b.end)
    .map(({ amount, start, end, state }) => ({
      amount,
      start,
      end,
      isCleared: state !== "counted" || undefined,
    }));
  const byTicket = Map.groupBy(postings, ({ ticket }) => ticket);
  return {
    ledger,
    topUp: amount > 0 ? { amount, at: start, stamp, spent, base, limit: getOwnLimit(account) } : undefined,
    overage: overage.length > 0 ? overage : undefined,
    expiredPrepaid: account.leases.queue.expired.flatMap(({ ticket, cost }) =>
      cost > 0 ? sumLots(byTicket.get(ticket) ?? []) : [],
    ),
    // Without this, that version would take the row for one of 0.2.0, and would charge no credits.
    chargesCredits: true,
  };
}

/** Call this once the account has its log and its reservations. */
export function restorePurchases(
  account: Account,
  row: BillingFields,
  record: CreditRecord | undefined,
): void {
  account.ledger = row.ledger;
  if (record !== undefined) {
    const { periods: _, active: __, holds, ...credits } = record;
    const { lots, owed } = holds ?? credits;
    account.credits = { ...credits, lots, owed };
  }

  if (row.ledger === undefined) {
    convertToLedger(account, row, record);
  }
}

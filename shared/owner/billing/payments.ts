/**
 * Notes which usage credits and top-ups have paid for, so that an invoice does not bill it again. A period's plan pays
 * first, then its top-ups, and then the credits. `overage.ts` has the rest.
 *
 *     counter, credits ── notePrepaid ──▶ `unrecorded` ── the usage plug-in, in the same write ──▶ usage records
 *
 * A top-up and a credit period each store how much of them has been noted, so every unit is noted once, wherever the
 * account moves.
 */
import type { EpochMs } from "../../time.ts";
import type { Account, Figures } from "../account.ts";
import { sumLots } from "../credits/balance.ts";
import { chargeCredits, getDebt, getSpentCredits } from "../credits/credits.ts";
import { getOwnLimit } from "../quota/period-quota.ts";
import { countUsage, getTopUpExpiry } from "../quota/total-quota.ts";

export function addFigures(account: Account, ...added: Figures): void {
  if (added.some((figure) => figure !== 0)) {
    account.unrecorded = added.map((figure, index) => figure + (account.unrecorded?.[index] ?? 0)) as never;
  }
}

/** Returns the usage that the current period's plan and top-ups pay for, or that is its overage. */
export const countOwnUsage = (account: Account, now: EpochMs): number =>
  Math.max(
    0,
    countUsage(account, [], now) -
      getDebt(account, now) -
      (account.credits ? getSpentCredits(account.credits) : 0),
  );

/** Notes what purchases have paid for since the last call, less what has returned to them. Returns that amount. */
export function notePrepaid(account: Account, now: EpochMs): number {
  chargeCredits(account, now);
  const prepaid = noteCredits(account, now) + noteTopUp(account, now) + noteEndedTopUp(account);
  addFigures(account, 0, prepaid, 0);
  return prepaid;
}

/** Makes a change whose usage is on no invoice, and returns what purchases have paid for it. */
export function omitFromInvoice(account: Account, now: EpochMs, change: () => void): number {
  notePrepaid(account, now);
  const { unrecorded } = account;
  change();
  const prepaid = notePrepaid(account, now);
  account.unrecorded = unrecorded;
  return prepaid;
}

function noteCredits(account: Account, now: EpochMs): number {
  const { credits } = account;
  if (credits === undefined) {
    return 0;
  }

  let total = 0;
  const periods = credits.periods.map((period) => {
    const noted = sumLots(period.paid);
    const isUnknown = noted > 0 && period.end > now;
    total += noted - (period.noted ?? (isUnknown ? Number.NaN : noted));
    return { ...period, noted };
  });
  account.credits = { ...credits, periods, spent: Math.max(0, (credits.spent ?? 0) + (total || 0)) };
  return total;
}

function noteTopUp(account: Account, now: EpochMs): number {
  const { topUp } = account;
  if (topUp === undefined || getTopUpExpiry(account) <= now) {
    return 0;
  }

  const { amount, spent: before = 0, base = 0 } = topUp;
  const used = countOwnUsage(account, now);
  const limit = getOwnLimit({ ...account, topUp: undefined }) || (topUp.limit ?? 0);
  // A top-up was spent last, so it returns first. Under a limit of 0, it pays only for what was granted before.
  const spendable = limit ? Math.min(amount, used - Math.max(limit, before < amount ? base : 0)) : 0;
  const spent = used < base + before ? Math.max(0, used - base) : Math.max(before, spendable);
  account.topUp = { ...topUp, spent, base: used - spent, limit };
  return topUp.spent === undefined && spent > 0 ? Number.NaN : spent - before;
}

function noteEndedTopUp(account: Account): number {
  const ended = account.endedTopUp;
  if (ended === undefined) {
    return 0;
  }

  const spent = Math.max(0, Math.min(ended.amount, -ended.free));
  account.endedTopUp = { ...ended, spent };
  return spent - ended.spent;
}

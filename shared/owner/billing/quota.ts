/** What the plan and the purchases have left. Nothing here changes the account. */
import type { Lots } from "../../protocol/credits.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { LeaseTable } from "../leases/leases.ts";
import type { ClientQuota } from "../quota/algorithms.ts";
import { getOwnLimit, isSuspended, readLimit } from "../quota/period-quota.ts";
import { type Balance, deposit, sumLots } from "./balance.ts";
import { contains, type Filter, isCounted, isHeld, isPurchase, listPostings, sumPostings } from "./ledger.ts";
import type { Ledger, Period } from "./state.ts";

/** A period that can still be charged: the ledger's own, or the previous one. */
export type OpenPeriod = Period & { readonly topUp: number; readonly planUsage?: number };

export function findPeriod({ ledger }: Account, at: EpochMs): OpenPeriod | undefined {
  return [ledger, ledger?.previous].find((period) => period && at >= period.start);
}

export const hasPurchases = ({ credits, ledger }: Account): boolean =>
  ledger !== undefined && (credits !== undefined || ledger.topUp > 0 || ledger.postings.some(isPurchase));

export const sumLog = ({ usage }: Account, period: Period): number =>
  usage.reduce((sum, { at, cost }) => (contains(period, at) ? sum + cost : sum), 0);

/** The last ledger's result of `getTotals`. One step reads it dozens of times. */
let totals: Record<"held" | "counted" | "overage" | "topUp", number> & { ledger?: Ledger | undefined };

/** Returns the sums of the postings: those held, those counted, the overage among these, and what the top-up has paid. */
function getTotals({ ledger }: Account): typeof totals {
  if (totals === undefined || totals.ledger !== ledger) {
    totals = { ledger, held: 0, counted: 0, overage: 0, topUp: 0 };
    for (const one of ledger?.postings ?? []) {
      totals.held += isHeld(one) ? one.amount : 0;
      totals.counted += isCounted(one) ? one.amount : 0;
      totals.overage += isCounted(one) && !isPurchase(one) ? one.amount : 0;
      totals.topUp += spendsTopUpOf(ledger as Ledger)(one) ? one.amount : 0;
    }
  }
  return totals;
}

/** Returns what the plan has paid for in a period, without open reservations. */
export const countPlanUsage = (account: Account, period: OpenPeriod): number =>
  period.planUsage ?? sumLog(account, period) - getTotals(account).counted;

/** Returns the part of a period's quota that open reservations hold (rule 4). */
function sumPlanHolds(account: Account, period: OpenPeriod): number {
  const isDated = hasPurchases(account);
  let sum =
    getTotals(account).held && -sumPostings(account, (one) => isHeld(one) && contains(period, one.at));
  for (const { isNotified, cost, heldAt, countsFromGrant } of account.leases.queue.all) {
    const isInPeriod = isDated || countsFromGrant ? contains(period, heldAt) : period.planUsage === undefined;
    sum += isNotified && isInPeriod ? cost : 0;
  }
  return sum;
}

/** Returns what the plan has left under this limit. It is negative if the usage is above the limit. Leases take nothing (rule 6). */
export const getFreeQuota = (account: Account, period: OpenPeriod, limit: number): number =>
  limit - countPlanUsage(account, period) - sumPlanHolds(account, period);

export const spendsTopUpOf =
  (period: Period): Filter =>
  ({ source, end, state, until }) =>
    source === "top-up" && end === period.end && state !== "reset" && until === undefined;

export const getFreeTopUp = (account: Account, period: OpenPeriod): number =>
  period.topUp -
  (period === account.ledger ? getTotals(account).topUp : sumPostings(account, spendsTopUpOf(period)));

/** Returns the part of the counter that credits have paid for. */
export const getSpentCredits = (account: Account): number =>
  sumPostings(account, (one) => one.source === "credit" && isCounted(one));

/** The result includes credits that have expired since they were reserved. */
export const listHeldCredits = (account: Account): Lots =>
  listPostings(account).filter((one) => one.until && isHeld(one)) as Lots;

/** Returns the balance as it would be if all reservations were cancelled at `now`. */
export const addHeldCredits = (account: Account, balance: Balance, now: EpochMs): Balance =>
  getTotals(account).held > 0 ? deposit(balance, listHeldCredits(account), now) : balance;

/** Returns a view of the account in which all reservations are cancelled. */
export function omitReservations(account: Account, now: EpochMs): Account {
  const { ledger, credits, leases } = account;
  if (ledger === undefined || leases.queue.all.length === 0) {
    return account;
  }
  return {
    ...account,
    leases: new LeaseTable(),
    ledger: { ...ledger, postings: ledger.postings.filter((one) => !isHeld(one)) },
    credits: credits && { ...credits, ...addHeldCredits(account, credits, now) },
  };
}

/** Raises the plan's limit by the purchases, and by all that counts against it although the plan has not paid for it. */
export function addPurchases(account: Account, quota: ClientQuota): ClientQuota {
  const { ledger, credits, leases } = account;
  if (ledger === undefined || !hasPurchases(account) || isSuspended(account)) {
    return quota;
  }

  const limit = readLimit(quota);
  const creditsLeft = sumLots(credits?.lots ?? []);
  const left = creditsLeft + (limit > 0 ? getFreeTopUp(account, ledger) : 0);
  const { held, overage } = getTotals(account);
  // Without credits, a limit of 0 denies access again. The end of the period would not help.
  if (limit + left + held === 0) {
    return quota;
  }

  const free = getFreeQuota(account, ledger, limit);
  const reserved = leases.queue.all.reduce(
    (sum, { isNotified, cost, heldAt, countsFromGrant }) =>
      isNotified && !(countsFromGrant && heldAt < ledger.start) ? sum + cost : sum,
    0,
  );
  // Usage above the limit takes nothing from a purchase (rule 1), so it is added too while there is one.
  const unused = left + held > 0 ? Math.max(0, free - overage) + left : free - overage;
  const total = sumLog(account, ledger) + reserved + unused;
  if (total === limit) {
    return quota;
  }

  const purchased = total - limit;
  const fromCredits = credits ? Math.max(0, purchased - (limit > 0 ? ledger.topUp : 0)) : 0;
  // V8 adds the fields that follow a spread one by one, which is several times slower.
  const raised = { purchased, credits: fromCredits, none: false, ...quota };
  return Object.assign(raised, { none: false, limit: total });
}

/** Whether the plan's quota or a top-up could pay for a further unit. */
function hasQuota(account: Account, ledger: Ledger): boolean {
  const limit = getOwnLimit(account);
  return limit > 0 && (getFreeQuota(account, ledger, limit) > 0 || getFreeTopUp(account, ledger) > 0);
}

/** The same for any payer. Under a limit of 0, that can be a negative balance. */
export const canPay = (account: Account, ledger: Ledger): boolean =>
  hasQuota(account, ledger) ||
  (account.credits !== undefined && (account.credits.lots.length > 0 || getOwnLimit(account) === 0));

/** Whether the client has credits, and has used up the plan's quota and its top-ups. */
export const hasOnlyCredits = (account: Account): boolean =>
  Boolean(account.credits?.lots.length && account.ledger && !hasQuota(account, account.ledger));

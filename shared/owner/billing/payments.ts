/** Decides who pays for a cost (rules 1 and 2), and when the plan takes over from another payer (rules 3 and 5). */
import { DEBT_FACTOR_MAX } from "../../rules/costs/response-cost.ts";
import type { Spending } from "../../spending.ts";
import { type EpochMs, epochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getOwnLimit, getPeriodEnd } from "../quota/period-quota.ts";
import { listWithdrawn, sumLots } from "./balance.ts";
import { addDebt, getDebt, takeDebt } from "./debt.ts";
import {
  changeLog,
  changePostings,
  contains,
  type Filter,
  hasPeriods,
  isCounted,
  isPurchase,
  listPostings,
  openLedger,
  post,
  undo,
} from "./ledger.ts";
import { canPay, findPeriod, getFreeQuota, getFreeTopUp, type OpenPeriod } from "./quota.ts";
import type { Posting } from "./state.ts";

/** Charges the plan, or with a negative cost relieves it. */
export function addPlanUsage(account: Account, spending: Spending, now: EpochMs): void {
  changeLog(account, spending, now);
  notePlanUsage(account, spending);
}

/** Keeps the previous period's count up to date, because the log may no longer have it. */
export function notePlanUsage(account: Account, { at, cost }: Spending): void {
  const { ledger } = account;
  if (ledger?.previous && contains(ledger.previous, at)) {
    const planUsage = Math.max(0, ledger.previous.planUsage + cost);
    account.ledger = { ...ledger, previous: { ...ledger.previous, planUsage } };
  }
}

/** Spends the top-up, and then credits. Returns how much they have paid. */
export function spendPurchases(account: Account, period: OpenPeriod, units: Omit<Posting, "source">): number {
  const { amount, limit } = units;
  const fromTopUp = limit > 0 ? Math.min(amount, getFreeTopUp(account, period)) : 0;
  post(account, { ...units, source: "top-up", amount: fromTopUp });

  const { credits } = account;
  const missing = amount - fromTopUp;
  const price = credits && limit === 0 ? missing : Math.min(missing, sumLots(credits?.lots ?? []));
  for (const lot of credits ? listWithdrawn(credits, price) : []) {
    post(account, { ...units, ...lot, source: "credit" });
  }
  return fromTopUp + price;
}

export interface PaymentTerms {
  /** What becomes of the part that nothing covers. As `usage`, it only fills the counter. */
  readonly rest?: "overage" | "debt" | "usage" | undefined;
  /** The limit under which the cost was allowed. Under an infinite one, the plan pays for all of it. */
  readonly limit?: number | undefined;
  /** The reservation that holds the cost, which then stays out of the log. */
  readonly ticket?: string | undefined;
  /** NEVER for a debt, which the refund of any earlier charge undoes (rule 7). */
  readonly start?: EpochMs;
}

/** Pays a cost. Returns the part that is left for a debt, or `undefined` if the cost's period can no longer be charged. */
export function pay(
  account: Account,
  { at, cost }: Spending,
  now: EpochMs,
  { rest, ticket, start, limit = getOwnLimit(account) }: PaymentTerms,
): number | undefined {
  const ledger = openLedger(account, now);
  const period = findPeriod(account, at);
  if (period === undefined) {
    return undefined;
  }

  const state = ticket ? "held" : period === ledger ? "counted" : "left";
  const units = { at, start: start ?? period.start, end: period.end, state, limit, ticket } as const;
  const fromPlan = Math.max(0, Math.min(cost, getFreeQuota(account, period, limit)));
  const prepaid = spendPurchases(account, period, { ...units, amount: cost - fromPlan });
  const unpaid = cost - fromPlan - prepaid;
  if (ticket) {
    return 0;
  }

  if (rest === "overage") {
    post(account, { ...units, source: "overage", amount: unpaid, limit: 0 });
  }
  const debt = rest === "debt" ? unpaid : 0;
  addPlanUsage(account, { at, cost: cost - debt - (state === "left" ? prepaid : 0) }, now);
  return debt;
}

/** Pays a new cost under fixed windows. Returns false if its period can no longer be charged. */
export function payCost(account: Account, spending: Spending, now: EpochMs, terms: PaymentTerms): boolean {
  const debt = pay(account, spending, now, terms);
  addDebt(account, Math.min(debt ?? 0, DEBT_FACTOR_MAX * getOwnLimit(account)), now);
  return debt !== undefined;
}

/** A sliding window or a token bucket has no periods. Its overage is one posting, from a window before the first to a window after the last. */
export function addRollingOverage(account: Account, amount: number, now: EpochMs): void {
  if (amount <= 0) {
    return;
  }

  const isRunning: Filter = (one) => isCounted(one) && one.end > now;
  const { start = epochMs(now - account.policy.grid.lengthMs) } =
    openLedger(account, now).postings.find(isRunning) ?? {};
  const end = getPeriodEnd(account.policy, now);
  changePostings(account, isRunning, { end });
  post(account, { source: "overage", amount, at: now, start, end, state: "counted", limit: 0 });
}

/** The plan's free quota under `limit` pays for these postings instead. */
function takeOver(account: Account, isWanted: Filter, at: EpochMs, limit: number, now: EpochMs): void {
  const free = getFreeQuota(account, findPeriod(account, at) as OpenPeriod, limit);
  for (const spending of free > 0 ? undo(account, isWanted, free, now) : []) {
    addPlanUsage(account, spending, now);
  }
}

const mayChangePayer: Filter = ({ state, ticket }) => !ticket && (state === "counted" || state === "left");

/** Returns the test for the overage that the current period's quota may pay. */
export const isPayableIn =
  (period: OpenPeriod, now: EpochMs): Filter =>
  (one) =>
    !isPurchase(one) && mayChangePayer(one) && one.end > now && contains(period, one.at);

/**
 * Lets whatever is free pay for overage, for purchases that have only stood in for it, and for the debt. Call this after anything
 * that can free quota or add a purchase.
 * @param takenDebt a debt that is not in the log, because its periods have changed
 */
export function settleUp(account: Account, now: EpochMs, takenDebt = 0): void {
  const hasDebt = takenDebt + getDebt(account, now) > 0;
  if ((account.ledger === undefined && !hasDebt) || !hasPeriods(account)) {
    return;
  }

  const ledger = openLedger(account, now);
  const isOverage = isPayableIn(ledger, now);
  if (ledger.postings.some(isOverage)) {
    takeOver(account, isOverage, ledger.start, getOwnLimit(account), now);
  }

  const isStandIn: Filter = (one) =>
    one.limit > 0 && mayChangePayer(one) && (one.until ?? one.end) > now && findPeriod(account, one.at);
  const standIns = listPostings(account).filter(isStandIn);
  for (const { limit, at, end } of standIns.sort((a, b) => a.limit - b.limit)) {
    takeOver(account, (one) => one.limit === limit && one.end === end && isStandIn(one), at, limit, now);
  }

  if (takenDebt > 0 || (hasDebt && canPay(account, ledger))) {
    const spending = { at: now, cost: takenDebt + takeDebt(account, now) };
    addDebt(account, pay(account, spending, now, { rest: "debt", start: NEVER }) ?? spending.cost, now);
  }
}

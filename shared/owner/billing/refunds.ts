/** What a refund undoes (rule 7). */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { FOREVER } from "../../forever.ts";
import type { Adjustment } from "../../protocol/commands.ts";
import { type Spending, sumCosts } from "../../spending.ts";
import { type EpochMs, earlier } from "../../time.ts";
import type { Account } from "../account.ts";
import { isLogged } from "../queue/expired-slots.ts";
import type { ExpiredSlot } from "../queue/slot-queue.ts";
import { cancelUsage, getAlgorithm, refundUsageAt, sumRemainingMs } from "../quota/algorithms.ts";
import { getBaseQuota, getLastExpiry, getPeriodEnd } from "../quota/period-quota.ts";
import { sumLots } from "./balance.ts";
import { addDebt, takeDebt } from "./debt.ts";
import {
  addFigures,
  changeLog,
  contains,
  type Filter,
  hasPeriods,
  isCounted,
  isPurchase,
  listPostings,
  sumPostings,
  undo,
} from "./ledger.ts";
import { notePlanUsage, settleUp } from "./payments.ts";
import { countPlanUsage, findPeriod, hasPurchases } from "./quota.ts";
import { dropLostTickets, releaseHold } from "./reservations.ts";
import { ABANDONED } from "./state.ts";

/** An expired reservation, what purchases have paid for it, and the part of the plan's share that still counts. */
type ExpiredCharge = readonly [slot: ExpiredSlot, prepaid: number, planShare: number];

function listExpiredCharges(account: Account, now: EpochMs): ExpiredCharge[] {
  const byTicket = Map.groupBy(listPostings(account), ({ ticket }) => ticket);
  // Usage that a move has carried over can end before its period does.
  let logged = hasPeriods(account) ? sumCosts(account.usage) - sumPostings(account, isCounted) : Infinity;
  return account.leases.queue.expired.map((slot) => {
    const prepaid = sumLots(byTicket.get(slot.ticket) ?? []);
    const counts = isLogged(account, slot.at) && getLastExpiry(account.policy, slot.at) > now;
    const planShare = counts ? Math.min(logged, slot.cost - prepaid) : 0;
    logged -= planShare;
    return [slot, prepaid, planShare];
  });
}

/** Returns the part of the log that the plan has not paid for, or not for good: the postings, and the expired reservations. */
const listUnsettled = (account: Account, now: EpochMs): Spending[] => [
  ...listPostings(account).flatMap((one) =>
    isCounted(one) && hasPeriods(account) ? { at: one.at, cost: one.amount } : [],
  ),
  ...listExpiredCharges(account, now).map(([{ at }, , cost]) => ({ at, cost })),
];

/** Undoes the plan's usage of one period, starting with what counts in the same windows as the charge. Returns how much that is. */
function refundPeriod(account: Account, { at, cost }: Spending, now: EpochMs): number {
  const { policy } = account;
  const getRank = (time: EpochMs): number => sumRemainingMs(policy, time, now);
  const end = getPeriodEnd(policy, at);
  // Usage of an earlier period may still count in a longer window.
  const entries = account.usage.filter((one) =>
    end > now ? getPeriodEnd(policy, one.at) === end : getRank(at) > 0 && getRank(one.at) === getRank(at),
  );
  const older = entries.filter((entry) => getRank(entry.at) <= getRank(at));

  let missing = cost;
  for (const entry of [...older.toReversed(), ...entries.slice(older.length)]) {
    const amount = Math.min(missing, entry.cost);
    changeLog(account, { at: entry.at, cost: -amount }, now);
    missing -= amount;
  }
  return cost - missing;
}

/** The same for a sliding window or a token bucket. */
function refundWindow(account: Account, spending: Spending, now: EpochMs): number {
  const quota = getBaseQuota(account);
  const count = (): number => getAlgorithm(quota).count(account.usage, [], quota, now);
  const before = count();
  refundUsageAt(account.usage, spending, quota, now);
  return before - count();
}

/** Makes the expired reservations of the charge's period smaller, and returns by how much. */
function refundExpired(account: Account, { at, cost }: Spending, now: EpochMs): number {
  const { policy, leases } = account;
  dropLostTickets(account, now);
  const end = getPeriodEnd(policy, at);
  let missing = cost;
  const shrink = ([slot, prepaid, planShare]: ExpiredCharge): ExpiredSlot => {
    const isReached = hasPeriods(account) ? getPeriodEnd(policy, slot.at) === end : end > now;
    const countsAlike = end > now || sumRemainingMs(policy, slot.at, now) === sumRemainingMs(policy, at, now);
    const amount = isReached ? Math.min(missing, prepaid + (countsAlike ? planShare : 0)) : 0;
    if (amount > 0) {
      releaseHold(account, slot, amount, now);
    }
    missing -= amount;
    return { ...slot, cost: slot.cost - amount };
  };
  leases.queue.expired = listExpiredCharges(account, now).reverse().map(shrink).reverse();

  const isAbandoned: Filter = (one) => one.ticket === ABANDONED && getPeriodEnd(policy, one.at) === end;
  return cost - missing + sumCosts(undo(account, isAbandoned, missing, now));
}

/**
 * @param at the time under which the log has the charge. That is later than `chargedAt` if a move has carried it over.
 * @param fillLog adds usage that no isolate will report, until the log has this cost
 */
export function refundCost(
  account: Account,
  { at, cost }: Spending,
  { chargedAt, refundable }: Pick<Adjustment, "chargedAt" | "refundable">,
  fillLog: (cost: number) => void,
  now: EpochMs,
): void {
  const { policy, forgivenUntil } = account;
  const stated = earlier(chargedAt ?? at, at);
  const isCurrent = getPeriodEnd(policy, at) > now;
  const isInPeriod: Filter = (one) =>
    !one.ticket && (contains(one, stated) || (isCurrent && isCounted(one) && hasPeriods(account)));
  let missing = cost;
  const undoPostings = (isWanted: Filter): void => {
    missing -= sumCosts(undo(account, (one) => isInPeriod(one) && isWanted(one), missing, now));
  };

  undoPostings(({ state }) => state === "reset" && stated < forgivenUntil);
  const debt = takeDebt(account, now);
  addDebt(account, debt - missing, now);
  missing = Math.max(0, missing - debt);
  const counted = sumPostings(account, isCounted);
  undoPostings(({ state }) => state !== "reset");

  // Without periods, the log does not say which usage was overage, so it still has that.
  const overage = hasPeriods(account) ? 0 : counted - sumPostings(account, isCounted);
  if (isCurrent || !hasPeriods(account)) {
    fillLog(missing + overage);
  }
  const unsettled = listUnsettled(account, now);
  for (const { at, cost } of unsettled) {
    changeLog(account, { at, cost: -cost }, now);
  }
  const closestTo = chargedAt === undefined ? FOREVER : at;
  const fromPlan = hasPeriods(account)
    ? refundPeriod(account, { at, cost: missing }, now)
    : Math.max(0, refundWindow(account, { at: closestTo, cost: missing + overage }, now) - overage);
  for (const spending of unsettled) {
    changeLog(account, spending, now);
  }
  missing -= fromPlan;
  undoPostings(() => true);
  const unbilled = refundExpired(account, { at, cost: missing }, now);

  // The counter cannot say how much usage there was once that has expired, or has been reset.
  const undone = cost - missing - (isCurrent ? 0 : fromPlan);
  const mayHaveExpired =
    chargedAt !== undefined &&
    (!isCurrent || stated < forgivenUntil || ALGORITHMS[policy.algorithm].refillsEvenly);
  const refunded = Math.max(undone, refundable ?? (mayHaveExpired ? cost : 0));
  addFigures(account, Math.min(cost - unbilled, refunded), 0, 0);
  settleUp(account, now);
}

/**
 * Undoes a grant that its isolate has released, because another rule has rejected the request. Returns the part that purchases had paid.
 * @param prepaid what they have paid for the grant. After a restart that is unknown, and the plan's usage has to suffice.
 */
export function releaseGrant(account: Account, grant: Spending, prepaid: number, now: EpochMs): number {
  const { at, cost } = grant;
  const period = hasPurchases(account) ? findPeriod(account, at) : undefined;
  const beyondPlan = period ? cost - countPlanUsage(account, period) : 0;
  const isPayer: Filter = (one) =>
    isPurchase(one) && one.ticket === undefined && one.state !== "reset" && contains(one, at);
  const returned = sumCosts(undo(account, isPayer, Math.min(cost, Math.max(prepaid, beyondPlan)), now));

  cancelUsage(account.usage, { at, cost: cost - returned }, getBaseQuota(account));
  notePlanUsage(account, { at, cost: returned - cost });
  return returned;
}

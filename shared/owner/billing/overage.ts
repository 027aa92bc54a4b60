/**
 * Overage is the part of a charge that neither the plan nor a purchase has covered. The account keeps it by period for as
 * long as credits can be refunded, because a refund cancels it before it returns anything.
 */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { getAlignmentAt } from "../../calendar.ts";
import { CREDIT_REFUND_TTL } from "../../protocol/credits.ts";
import type { Spending } from "../../spending.ts";
import { after, type EpochMs, epochMs, NEVER } from "../../time.ts";
import type { Account, Overage } from "../account.ts";
import { sumLots } from "../credits/balance.ts";
import { PERIODS_MAX } from "../credits/credits.ts";
import { contains, getEarlierShares, listHeldCredits } from "../credits/holds.ts";
import { getAlgorithm } from "../quota/algorithms.ts";
import { getOwnLimit, getPeriodEnd } from "../quota/period-quota.ts";
import { addFigures, countOwnUsage, notePrepaid } from "./payments.ts";

export const getOverageExpiry = ({ overage }: Account): EpochMs =>
  overage?.length ? after((overage.at(-1) as Overage).end, CREDIT_REFUND_TTL) : NEVER;

/** Like `countOwnUsage`, with the part of the reservations that holds the current period's quota. */
export const countClaimedQuota = (account: Account, now: EpochMs): number =>
  countOwnUsage(account, now) +
  account.leases.queue.reservedCost -
  sumLots(listHeldCredits(account)) -
  getEarlierShares(account);

export const clearOverage = ({ overage }: Account): Account["overage"] =>
  overage?.map((record) => ({ ...record, isCleared: true, isLeft: undefined }));

const listRefundable = ({ overage = [] }: Account, now: EpochMs): Overage[] =>
  overage.filter(({ end }) => after(end, CREDIT_REFUND_TTL) > now);

/** Returns the overage that the counter includes. */
export function findCounted({ overage }: Account, now: EpochMs): Overage | undefined {
  const last = overage?.at(-1);
  return last && last.end > now && !last.isCleared ? last : undefined;
}

export function addOverage(account: Account, amount: number, now: EpochMs): void {
  const { policy } = account;
  const counted = findCounted(account, now);
  const end = getPeriodEnd(policy, now);
  // Without fixed windows, the time that a refund states can be a little before its charge.
  const windows = ALGORITHMS[policy.algorithm].hasFixedWindows ? 1 : 2;
  const start = counted?.start ?? epochMs(end - windows * getAlignmentAt(policy, now).lengthMs);
  const added = { start, end, amount: amount + (counted?.amount ?? 0) };

  const kept = listRefundable(account, now).filter((other) => other !== counted);
  account.overage = [...kept, added].slice(-PERIODS_MAX);
  addFigures(account, 0, 0, amount);
}

function lowerOverage(account: Account, record: Overage, amount: number): void {
  const rest = amount < record.amount ? [{ ...record, amount: record.amount - amount }] : [];
  account.overage = account.overage?.flatMap((other) => (other === record ? rest : other));
  addFigures(account, 0, 0, -amount);
}

/**
 * Cancels up to `cost` of the overage of the period that contains `at`, and returns how much that is.
 * @param forgivenMax the most to cancel of the overage from before a reset
 */
export function cancelOverage(
  account: Account,
  { at, cost }: Spending,
  forgivenMax: number,
  now: EpochMs,
): [total: number, cleared: number] {
  let [cancelled, cleared] = [0, 0];
  for (const record of listRefundable(account, now)
    .filter((one) => contains(one, at))
    .reverse()) {
    const max = record.isCleared && !record.isLeft ? Math.max(0, forgivenMax - cleared) : cost;
    const amount = Math.min(record.amount, cost - cancelled, max);
    if (account.topUp?.base !== undefined && record === findCounted(account, now)) {
      account.topUp = { ...account.topUp, base: Math.max(0, account.topUp.base - amount) };
    }
    lowerOverage(account, record, amount);
    cancelled += amount;
    cleared += record.isCleared ? amount : 0;
  }
  return [cancelled, cleared];
}

/** Returns what the plan's quota can still pay. It is negative if overage or a downgrade has exceeded it. */
export const countFreeQuota = (account: Account, now: EpochMs): number =>
  getOwnLimit({ ...account, topUp: undefined }) +
  (account.topUp?.spent ?? 0) -
  countClaimedQuota(account, now);

/** The plan's free quota pays the overage of another plan's running period, if its window contains that period. */
function coverLeftOverage(account: Account, now: EpochMs): void {
  const { policy, overage = [] } = account;
  for (const record of overage) {
    const isContained = record.isLeft && record.end > now && getPeriodEnd(policy, record.start) > now;
    const cost = isContained ? Math.min(record.amount, countFreeQuota(account, now)) : 0;
    if (cost > 0) {
      lowerOverage(account, record, cost);
      // A view of the account shares its log.
      account.usage = [...account.usage];
      getAlgorithm(policy).add(account.usage, { at: now, cost }, policy, now);
      notePrepaid(account, now);
    }
  }
}

/**
 * Overage stays in the counter, so it takes the quota that a higher plan or a cancelled reservation frees. It must not be
 * billed as well.
 */
export function coverOverage(account: Account, now: EpochMs): void {
  coverLeftOverage(account, now);
  const counted = findCounted(account, now);
  if (counted === undefined || !ALGORITHMS[account.policy.algorithm].hasFixedWindows) {
    return;
  }

  const excess = Math.max(0, -countFreeQuota(account, now));
  if (excess < counted.amount) {
    lowerOverage(account, counted, counted.amount - excess);
  }
}

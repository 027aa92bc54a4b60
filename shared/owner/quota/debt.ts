/** A debt is the part of a settlement that nothing covers. Its installments are in the log, dated to the later periods that pay them. */

import { ALGORITHMS } from "../../algorithms/table.ts";
import { type Spending, sumCosts } from "../../spending.ts";
import { type EpochMs, later } from "../../time.ts";
import type { Account } from "../account.ts";
import { getEarlierShares } from "../credits/holds.ts";
import { getAlgorithm, splitIntoInstallments } from "./algorithms.ts";
import { getBaseQuota, getPeriodEnd, omitSuspension } from "./period-quota.ts";
import { getQuota } from "./total-quota.ts";

/** Splits usage into the part that the free quota pays, and the installments. Add each to the log before you read the next. */
export function splitCost(account: Account, spending: Spending, now: EpochMs): Iterable<Spending> {
  // The quota of an earlier period pays only for its own reservations.
  const quota = getQuota(omitSuspension(account));
  const shares = quota.credits === undefined ? 0 : getEarlierShares(account);
  const usable =
    shares === 0
      ? quota
      : { ...quota, limit: quota.limit - shares, purchased: (quota.purchased ?? 0) - shares };

  // Open reservations will be charged to this period too. Otherwise its end would forgive that much of the debt.
  const isCurrent = ALGORITHMS[quota.algorithm].hasFixedWindows && getPeriodEnd(quota, spending.at) > now;
  const held = isCurrent
    ? getAlgorithm(quota).count([], account.leases.queue.getReservedUsage(now), quota, now)
    : 0;
  const reserved = Math.max(0, held - shares);
  return splitIntoInstallments(account.usage, spending, usable, reserved);
}

/** Removes a fixed window's debt from the log, and returns its installments. */
export function takeDebt(account: Account, now: EpochMs): Spending[] {
  const end = getPeriodEnd(account.policy, now);
  const installments = account.usage.filter(({ at }) => at >= end);
  if (installments.length > 0) {
    account.usage = account.usage.filter(({ at }) => at < end);
  }
  return installments;
}

/**
 * Charges the result of `takeDebt` under a new limit.
 * @param previousEnd the end of the period under the previous limit
 */
export function rescheduleDebt(
  account: Account,
  installments: readonly Spending[],
  previousEnd: EpochMs,
  now: EpochMs,
): void {
  const { policy, usage } = account;
  const end = getPeriodEnd(policy, now);
  let rest = sumCosts(installments);

  // A limit of 0 pays nothing, so the debt waits for the next limit or purchase.
  if (getBaseQuota(omitSuspension(account)).none) {
    usage.push(...(end === previousEnd ? installments : [{ at: end, cost: rest }]));
    return;
  }

  for (const part of splitCost(account, { at: now, cost: rest }, now)) {
    getAlgorithm(policy).add(usage, part, getQuota(account), now);
    rest -= part.cost;
  }

  // A small limit gets only so many installments. The last one has the rest, which a higher limit would still pay.
  if (rest > 0) {
    usage.push({ at: later(end, usage.at(-1)?.at ?? end), cost: rest });
  }
}

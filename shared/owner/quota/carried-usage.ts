/**
 * Usage that a client has brought along from its account under another secret. It has been paid for there.
 *
 * The start of a fixed window can depend on the key's hash, so the two accounts' windows may end at different times. The usage
 * then counts in this account's windows until that of the other account ends.
 */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { type Spending, sumCosts } from "../../spending.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { acceptCounter } from "../credits/credits.ts";
import { getAlgorithm, refundUsage } from "./algorithms.ts";
import { getPeriodEnd, getPeriodQuota } from "./period-quota.ts";

export function addCarriedUsage(
  account: Account,
  parts: readonly Spending[],
  until: EpochMs,
  now: EpochMs,
): void {
  const quota = getPeriodQuota(account);
  account.slots = [...account.slots];
  for (const part of parts) {
    getAlgorithm(quota).add(account.slots, part, quota, now);
  }
  account.grantRun = undefined;
  acceptCounter(account, false);

  if (ALGORITHMS[quota.algorithm].hasFixedWindows && until !== getPeriodEnd(quota, now)) {
    account.carried = { amount: (account.carried?.amount ?? 0) + sumCosts(parts), at: now, until };
  }
}

/** Removes the usage when its time is over, or adds it to a window that has started before that. */
export function advanceCarriedUsage(account: Account, now: EpochMs): void {
  const { carried, policy } = account;
  const isInWindow = carried !== undefined && getPeriodEnd(policy, carried.at) > now;
  if (carried === undefined || (isInWindow && carried.until > now)) {
    return;
  }

  account.carried = undefined;
  if (carried.until > now) {
    addCarriedUsage(account, [{ at: now, cost: carried.amount }], carried.until, now);
  } else if (isInWindow) {
    account.slots = [...account.slots];
    refundUsage(account.slots, carried.amount, policy);
    acceptCounter(account, false);
  }
}

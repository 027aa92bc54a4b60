/**
 * Usage that a client has brought along from its account under another secret. It has been paid for there.
 *
 * The start of a fixed window can depend on the key's hash, so the two accounts' windows may end at different times. The usage
 * and the top-ups then count in this account's windows until that of the other account ends.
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

  carry(account, { amount: sumCosts(parts), topUp: 0 }, until, now);
}

/** Notes what has been added to the current window, if that ends at another time. */
export function carry(
  account: Account,
  added: { amount: number; topUp: number },
  until: EpochMs,
  now: EpochMs,
): void {
  const { policy, carried = { amount: 0, topUp: 0 } } = account;
  if (ALGORITHMS[policy.algorithm].hasFixedWindows && until !== getPeriodEnd(policy, now)) {
    account.carried = {
      amount: carried.amount + added.amount,
      topUp: carried.topUp + added.topUp,
      at: now,
      until,
    };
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
    const { amount, topUp, until } = carried;
    account.topUp = topUp > 0 ? { amount: topUp, at: now } : undefined;
    addCarriedUsage(account, amount > 0 ? [{ at: now, cost: amount }] : [], until, now);
    carry(account, { amount: 0, topUp }, until, now);
  } else if (isInWindow) {
    account.slots = [...account.slots];
    refundUsage(account.slots, carried.amount, policy);
    acceptCounter(account, false);
  }
}

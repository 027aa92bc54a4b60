/**
 * Adjustments of a client's quota: a top-up raises the limit until the period ends, a set count replaces the usage, and a refund
 * lowers it. `idempotency.ts` keeps them from being applied twice.
 *
 * A top-up is not part of the limit that messages state (`protocol/limit.ts`). It adds the same amount to every limit, so leases and
 * blocks under different limits compare as they do without it.
 */
import { ALGORITHMS } from "../algorithms/table.ts";
import type { Adjustment, CommandRefusal } from "../protocol/commands.ts";
import { getCapacity } from "../rules/capacity.ts";
import { LIMIT_MAX } from "../rules/rule-schema.ts";
import { type EpochMs, epochMs, later, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { getAlgorithm, refundUsage } from "./algorithms.ts";
import { clearAutoBan } from "./auto-ban.ts";
import { recordIdempotencyKey } from "./idempotency.ts";
import { chargeAccount } from "./lease-requests.ts";
import { isAssumedSpent, settleGrant } from "./leases.ts";
import { countUsage, getPeriodEnd, getQuota } from "./quota.ts";

/**
 * Returns why an amount cannot be honoured, if it cannot.
 * @param account the account as the command sees it, without expired limits
 */
export function validateAmount(account: Account, { type, amount }: Adjustment): CommandRefusal | undefined {
  if (type === "top-up")
    return (account.topUp?.amount ?? 0) + amount > LIMIT_MAX ? "top-up-too-large" : undefined;
  const isBucket = ALGORITHMS[account.policy.algorithm].refillsEvenly;
  // A token bucket would forgive part of the excess.
  return type === "set-count" && isBucket && amount > getCapacity(getQuota(account))
    ? "count-too-large"
    : undefined;
}

export function applyAdjustment(account: Account, adjustment: Adjustment, now: EpochMs): void {
  const { type, amount } = adjustment;
  recordIdempotencyKey(account, adjustment, now);
  if (type === "refund") {
    applyRefund(account, amount, now);
    return;
  }
  if (type === "top-up") applyTopUp(account, amount, now);
  else setCount(account, amount, now);
  // The client is below the warning level again, so reaching that level is worth another warning.
  if (countUsage(account, [], now) / getCapacity(getQuota(account)) < (account.policy.warnAt ?? 0))
    account.warnedUntil = NEVER;
}

function applyTopUp(account: Account, amount: number, now: EpochMs): void {
  const { slots, policy, topUp } = account;
  account.topUp = { amount: (topUp?.amount ?? 0) + amount, at: later(now, topUp?.at ?? now) };
  // Usage above the limit was carried over to later periods. Charge it again under the raised limit, so that
  // the top-up covers it and only the rest is carried over.
  const end = getPeriodEnd(policy, now);
  const debt = slots.reduce((sum, { at, cost }) => (at < end ? sum : sum + cost), 0);
  account.slots = slots.filter(({ at }) => at < end);
  if (debt > 0) chargeAccount(account, { at: now, cost: debt }, now, true);
  clearAutoBan(account);
}

function setCount(account: Account, count: number, now: EpochMs): void {
  clearUsage(account, now);
  // An expired lease can only have been spent before now. The others are returned, so that they do not add to the new count.
  for (const record of account.leases.all.values()) if (record.until <= now) record.unused = 0;
  account.leases.revoke("", now);
  const quota = getQuota(account);
  if (count > 0) getAlgorithm(quota).add(account.slots, { at: now, cost: count }, quota, now);
  account.setCount = { amount: count, at: now };
  if (count < getCapacity(quota)) clearAutoBan(account);
}

/** Forgets all usage up to now, including the usage that isolates have not reported yet. Their leases stay valid. */
export function clearUsage(account: Account, now: EpochMs): void {
  account.slots.length = 0;
  account.setCount = undefined;
  account.forgivenUntil = epochMs(now + 1);
  // Keep unexpired `once` grants: their requests may be allowed after the reset, and no isolate will
  // report them.
  for (const record of account.leases.all.values())
    if (!isAssumedSpent(record) || record.until <= now) record.granted = undefined;
}

export function applyRefund(account: Account, cost: number, now: EpochMs): void {
  // No isolate will report these grants, so charge them before the refund.
  for (const record of account.leases.all.values())
    if (isAssumedSpent(record))
      for (const spending of settleGrant(record)) chargeAccount(account, spending, now);
  refundUsage(account.slots, cost, account.policy);
}

/**
 * A charge counts work that is done, so it is never rejected. The part that nothing covers
 * stays in the period's counter as overage. It does not become a debt of later periods, because the application
 * bills it from the usage records.
 */

import { ALGORITHMS } from "../../algorithms/table.ts";
import type { CommandRefusal } from "../../protocol/commands.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { LIMIT_MAX } from "../../rules/parsing/rule-schema.ts";
import { type EpochMs, later } from "../../time.ts";
import type { Account } from "../account.ts";
import { inspectAccount } from "../account-status.ts";
import { addRollingOverage } from "../billing/billing.ts";
import { advanceAccount, chargeAccount } from "../quota/charges.ts";
import { countUsage, getOwnLimit, getQuota } from "../quota/quota.ts";

/** Without this bound, charges could add up to a number that the row cannot store. */
export const validateCharge = (account: Account, cost: number, now: EpochMs): CommandRefusal | undefined =>
  Math.max(countUsage(account, [], now), account.credits?.owed ?? 0) + cost > LIMIT_MAX
    ? "charge-too-large"
    : undefined;

export function applyCharge(account: Account, cost: number, now: EpochMs): void {
  advanceAccount(account, now);
  const quota = getQuota(account);
  const used = countUsage(account, [], now) + account.leases.queue.reservedCost;
  const excess = cost - Math.max(0, (quota.burst ?? getOwnLimit(account)) - used);

  // A reset forgives the usage of its own millisecond, but not a charge that follows it.
  const at = later(now, account.forgivenUntil);
  chargeAccount(account, { at, cost }, now, { rest: excess > 0 ? "overage" : "usage" });
  if (!ALGORITHMS[quota.algorithm].hasFixedWindows) {
    addRollingOverage(account, excess, now);
  }
}

/** Revokes the leases if a charge has taken their quota. Returns true if that has to be announced. */
export function takeBackLeases(account: Account, now: EpochMs): boolean {
  const { count, lent = 0 } = inspectAccount(account, now);
  const tookLeasedQuota = lent > 0 && count + lent > getCapacity(getQuota(account));
  return tookLeasedQuota && account.leases.revoke("", now);
}

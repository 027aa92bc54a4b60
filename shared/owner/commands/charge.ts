/**
 * A charge counts work that is done, so it is never rejected. The period's quota pays first, and then the credits. The
 * rest stays in the period's counter as overage. It does not become a debt of later periods, because the application
 * bills it from the usage records.
 */

import type { CommandRefusal } from "../../protocol/commands.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { LIMIT_MAX } from "../../rules/parsing/rule-schema.ts";
import { type EpochMs, later } from "../../time.ts";
import type { Account } from "../account.ts";
import { inspectAccount } from "../account-status.ts";
import { addOverage, countClaimedQuota } from "../billing/overage.ts";
import { notePrepaid } from "../billing/payments.ts";
import { chargeAvailableCredits, getBalance, isSpendingCreditsEarly } from "../credits/credits.ts";
import { advanceAccount, chargeAccount } from "../quota/charges.ts";
import { countUsage, getOwnLimit, getQuota } from "../quota/quota.ts";

/** Without this bound, charges could add up to a number that the row cannot store. */
export const validateCharge = (account: Account, cost: number, now: EpochMs): CommandRefusal | undefined =>
  Math.max(countUsage(account, [], now), account.credits?.owed ?? 0) + cost > LIMIT_MAX
    ? "charge-too-large"
    : undefined;

export function applyCharge(account: Account, cost: number, now: EpochMs): void {
  advanceAccount(account, now);
  notePrepaid(account, now);
  const getCredits = (): number => (account.credits ? getBalance(account.credits) : 0);
  const { burst = getOwnLimit(account) } = getQuota(account);
  const covered = Math.max(0, burst - countClaimedQuota(account, now)) + getCredits();

  // Under a limit of 0, a top-up does not pay for new work.
  account.topUp &&= { ...account.topUp, limit: 0 };
  // A reset forgives the usage of its own millisecond, but not a charge that follows it.
  chargeAccount(account, { at: later(now, account.forgivenUntil), cost }, now, false);
  chargeAvailableCredits(account, now);
  notePrepaid(account, now);

  const overage = cost - covered + getCredits();
  if (overage > 0) {
    addOverage(account, overage, now);
  }
}

/** Revokes the leases if a charge has taken their quota. Returns true if that has to be announced. */
export function takeBackLeases(account: Account, now: EpochMs): boolean {
  const { count, lent = 0 } = inspectAccount(account, now);
  const tookLeasedQuota = lent > 0 && count + lent > getCapacity(getQuota(account));
  return (tookLeasedQuota || isSpendingCreditsEarly(account, now)) && account.leases.revoke("", now);
}

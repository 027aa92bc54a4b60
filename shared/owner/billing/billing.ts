/**
 * Billing: top-ups, credits, debts, overage and the invoice's figures. It implements the ten rules in `docs/reference/quotas.md`.
 * The rest of the owner imports only this file.
 *
 * An account that has none of those has no `ledger`, and every function here then leaves it as it is. That is so under a limit
 * per IP address.
 */
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { findBrokenInvariant } from "./invariants.ts";
import { joinPostings } from "./joining.ts";

export * from "./balance.ts";
export { getDebt, takeDebt } from "./debt.ts";
export { changeLog, getPeriod, isCounted, isPurchase, sumPostings } from "./ledger.ts";
export * from "./moves.ts";
export { addRollingOverage, type PaymentTerms, payCost, settleUp } from "./payments.ts";
export * from "./periods.ts";
export * from "./purchase-records.ts";
export * from "./purchased-usage.ts";
export * from "./purchases.ts";
export * from "./quota.ts";
export * from "./refunds.ts";
export * from "./reservations.ts";
export type { Credits } from "./state.ts";
export * from "./stored-fields.ts";
export * from "./stored-form.ts";
export * from "./transfer-log.ts";

/** Call this after each step of an account. Returns the name of an invariant that the step has broken. */
export function finishBilling(account: Account, now: EpochMs): string | undefined {
  const { ledger, credits } = account;
  if (ledger === undefined) {
    return undefined;
  }

  const broken = findBrokenInvariant(account, ledger, now);
  if (ledger.postings.length > 1) {
    joinPostings(account, ledger, now);
  }

  // A top-up that has just ended may still have to pay for its leases.
  const isNeeded = credits || ledger.topUp || ledger.postings.length > 0 || ledger.previous?.topUp;
  account.ledger = isNeeded ? account.ledger : undefined;
  return broken;
}

/** What must hold after every step of an account that has a purchase, a debt or overage. */
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getOwnLimit } from "../quota/period-quota.ts";
import { getDebt } from "./debt.ts";
import { hasPeriods } from "./ledger.ts";
import { isPayableIn } from "./payments.ts";
import { canPay, countPlanUsage, getFreeQuota, getFreeTopUp } from "./quota.ts";
import type { Ledger } from "./state.ts";

/** Returns the name of an invariant that does not hold. */
export function findBrokenInvariant(account: Account, ledger: Ledger, now: EpochMs): string | undefined {
  // After the clock has gone back, the current period's usage would pass for a debt.
  if (!hasPeriods(account) || now < ledger.start) {
    return undefined;
  }

  const { lots = [], owed = 0 } = account.credits ?? {};
  const hasPayableOverage = ledger.postings.some(isPayableIn(ledger, now));
  const isPositive = ({ amount }: { readonly amount: number }): boolean => amount > 0;
  const invariants: [name: string, holds: boolean][] = [
    ["amounts", owed >= 0 && lots.every(isPositive) && ledger.postings.every(isPositive)],
    ["top-up", getFreeTopUp(account, ledger) >= 0],
    ["balance", owed === 0 || lots.length === 0],
    ["counter", countPlanUsage(account, ledger) >= 0],
    ["debt", getDebt(account, now) === 0 || !canPay(account, ledger)],
    ["overage", !hasPayableOverage || getFreeQuota(account, ledger, getOwnLimit(account)) <= 0],
  ];
  return invariants.find(([, holds]) => !holds)?.[0];
}

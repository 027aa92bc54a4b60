/** A debt is the part of a settlement that nothing covers. Its installments are in the log, dated to the later periods that pay them. */
import { isForever } from "../../forever.ts";
import { DEBT_FACTOR_MAX } from "../../rules/costs/response-cost.ts";
import { sumCosts } from "../../spending.ts";
import { type EpochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { getOwnLimit, getPeriodEnd } from "../quota/period-quota.ts";
import { hasPeriods } from "./ledger.ts";

export function getDebt(account: Account, now: EpochMs): number {
  const { usage, policy } = account;
  if ((usage.at(-1)?.at ?? NEVER) <= now || !hasPeriods(account)) {
    return 0;
  }
  const end = getPeriodEnd(policy, now);
  return sumCosts(usage.filter(({ at }) => at >= end));
}

/** Removes the debt from the log, and returns its amount. */
export function takeDebt(account: Account, now: EpochMs): number {
  const debt = getDebt(account, now);
  if (debt > 0) {
    const end = getPeriodEnd(account.policy, now);
    account.usage = account.usage.filter(({ at }) => at < end);
  }
  return debt;
}

/** Adds to the debt, and spreads all of it over the following periods. The last installment has whatever is left. */
export function addDebt(account: Account, amount: number, now: EpochMs): void {
  if (amount <= 0) {
    return;
  }

  const limit = getOwnLimit(account);
  let [rest, at] = [amount + takeDebt(account, now), now];
  const usage = [...account.usage];
  for (let count = 1; rest > 0; count += 1) {
    at = getPeriodEnd(account.policy, at);
    const isLast = limit === 0 || count === DEBT_FACTOR_MAX || isForever(at);
    const cost = isLast ? rest : Math.min(rest, limit);
    usage.push({ at, cost });
    rest -= cost;
  }
  account.usage = usage;
}

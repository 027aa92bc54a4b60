/** What must hold after every step of an account that has a purchase, a debt or overage. */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { type EpochMs, epochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getOwnLimit, getPeriodEnd } from "../quota/period-quota.ts";
import { getTopUpExpiry } from "../quota/total-quota.ts";
import { countClaimedQuota, countFreeQuota, findCounted } from "./overage.ts";
import { countOwnUsage } from "./payments.ts";

const isNotNegative = ({ amount }: { readonly amount: number }): boolean => amount >= 0;

/** Returns the name of an invariant that does not hold. */
export function findBrokenInvariant(account: Account, now: EpochMs): string | undefined {
  const { credits, topUp, overage = [], policy } = account;
  // An account that has moved away has kept its counter, but not its reservations.
  const hasPeriods = ALGORITHMS[policy.algorithm].hasFixedWindows && account.away === undefined;
  // An installment is dated to the start of a period. Other usage is in the future only if the clock has gone back.
  const lastAt = account.usage.at(-1)?.at ?? now;
  const hasDebt = hasPeriods && lastAt > now && getPeriodEnd(policy, epochMs(lastAt - 1)) === lastAt;
  if ((credits ?? topUp ?? overage[0]) === undefined && !hasDebt) {
    return undefined;
  }

  const { lots = [], owed = 0, periods = [] } = credits ?? {};
  const { amount = 0, spent = 0 } = topUp ?? {};
  const counted = (hasPeriods && findCounted(account, now)?.amount) || 0;
  const unplanned = counted + (getTopUpExpiry(account) > now ? spent : 0);
  const includesPayers = !hasPeriods || unplanned <= countOwnUsage(account, now);
  const canPay = lots.length > 0 || countClaimedQuota(account, now) < getOwnLimit(account);
  const invariants: [name: string, holds: boolean][] = [
    ["amounts", owed >= 0 && spent >= 0 && [...lots, ...overage].every(isNotNegative)],
    ["top-up", spent <= amount],
    ["balance", owed === 0 || lots.length === 0],
    ["counter", periods.every((one) => one.own <= one.counted) && includesPayers],
    ["debt", !hasDebt || !canPay],
    ["overage", counted === 0 || countFreeQuota(account, now) <= 0],
  ];
  return invariants.find(([, holds]) => !holds)?.[0];
}

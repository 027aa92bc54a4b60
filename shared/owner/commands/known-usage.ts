import type { RulePolicy } from "../../protocol/policy.ts";
import { isExactPolicy } from "../../rules/bounds/bound.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getHeldCost } from "../leases/leases.ts";

/**
 * Under an exact rule, an isolate can only spend what the owner has given it. The owner's count is therefore complete,
 * unless an isolate still holds quota, may release a grant, or uses its local fallback.
 */
export function knowsAllUsage(rule: RulePolicy, account: Account | undefined, now: EpochMs): boolean {
  if (!isExactPolicy(rule) || rule.hasInexactPlan === true) {
    return false;
  }
  if (account === undefined) {
    return true;
  }

  const { leases, overload } = account;
  const isQuotaHeld = [...leases.all.values()].some((record) => getHeldCost(record) > 0);
  return !isQuotaHeld && leases.getOpenCharges(now).length === 0 && overload === undefined;
}

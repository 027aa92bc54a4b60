/**
 * Quota warnings (`warn_at`). Only the client's owner issues them, so there is one warning per client and
 * window worldwide.
 */
import type { QuotaWarning } from "../../protocol/quota-warning.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { type DurationMs, durationMs, type EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getAlgorithm } from "./algorithms.ts";
import { getPeriodEnd, getQuota, omitCharges } from "./quota.ts";

/**
 * The minimum delay before a warning is sent again. Each delay equals the age of the warning, so the delays
 * double. Each alarm also scans all rows of the object, which must not happen more often than this.
 */
export const WARNING_RETRY_MIN: DurationMs = durationMs(10_000);

/** Returns the warning that is due now, if any. It is recorded in the account, so the row must be stored. */
export function takeDueWarning(account: Account, now: EpochMs): QuotaWarning | undefined {
  const { policy, key, label = key, leases, warnedUntil, setCount } = account;
  if (policy.warnAt === undefined || warnedUntil > now) {
    return undefined;
  }
  const quota = getQuota(account);
  const limit = getCapacity(quota);
  const slots = omitCharges(account, leases.getOpenCharges(now));
  const used = getAlgorithm(quota).count(slots, leases.getAssumedUsage(now), quota, now);
  // Divide instead of multiplying: in floating point, 0.55 × 100 is more than 55.
  if (limit === 0 || used / limit < policy.warnAt) {
    return undefined;
  }
  // A count that was set above the warning level sends no warning. This is checked here, because the client's
  // plan may have been unknown when the count was set.
  if (setCount && setCount.amount / limit >= policy.warnAt && getPeriodEnd(policy, setCount.at) > now) {
    return undefined;
  }
  // Suppress further warnings until the fixed window ends, or for one window length with other algorithms.
  account.warnedUntil = getPeriodEnd(policy, now);
  return { id: `${policy.version}-${key}-${now}`, rule: policy.name, key: label, used, limit, at: now };
}

/** Warnings of `warn_at`. Only a client's owner decides on one, so there is one for a client and window in the whole world. */
import type { QuotaWarning } from "../protocol/quota-warning.ts";
import { capacity } from "../rules/capacity.ts";
import { after, type DurationMs, durationMs, type EpochMs } from "../time.ts";
import type { Account } from "./account.ts";
import { algorithmOf } from "./algorithms.ts";
import { countedOf, quotaOf } from "./quota.ts";

/**
 * The shortest pause before a warning is sent again. Pauses are as long as the warning is old, so they double. Each alarm
 * also looks through all rows of the object, which must not happen more often.
 */
export const WARNING_PAUSE: DurationMs = durationMs(10_000);

/** The warning that is due now, if any. The account notes it, so its row has to be stored. */
export function warn(account: Account, now: EpochMs): QuotaWarning | undefined {
  const { policy, key, label = key, shares, warnedUntil } = account;
  if (policy.warnAt === undefined || warnedUntil > now) return undefined;
  const limit = capacity(quotaOf(account));
  const used = countedOf(account, shares.gone(now), now);
  // A product would be rounded: 0.55 × 100 is more than 55.
  if (limit === 0 || used / limit < policy.warnAt) return undefined;
  // Credit ends with a fixed window, and else after the length of one: so does the warning.
  account.warnedUntil = after(now, algorithmOf(policy).lendMs(policy, now));
  return { id: `${policy.version}-${key}-${now}`, rule: policy.name, key: label, used, limit, at: now };
}

/** Reads the part of an account that belongs on the lists of bans and overrides. */
import type { ManualState } from "../protocol/manual-state.ts";
import type { EpochMs } from "../time.ts";
import type { Account } from "./account.ts";
import { isAutoBanned } from "./auto-ban.ts";

/** Returns `undefined` if the client has neither a manual ban nor a manual override. */
export function getManualState(account: Account, now: EpochMs): ManualState | undefined {
  const { bannedUntil, banStamp, override, policy } = account;
  const isBanned = bannedUntil > now && !isAutoBanned(account);
  const isOverridden = override !== undefined && override.until > now && override.byCode !== true;
  if (!isBanned && !isOverridden) return undefined;
  return {
    rule: policy.name,
    ...(isBanned && { blocks: { until: bannedUntil, stamp: banStamp } }),
    ...(isOverridden && {
      overrides: { until: override.until, limit: override.none ? 0 : override.limit, stamp: override.stamp },
    }),
  };
}

/** Reads the part of an account that belongs on the lists of bans, overrides and credits. */
import type { ManualState } from "../../protocol/manual-state.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getBalanceExpiry } from "../credits/transfer-log.ts";
import { isAutoBanned } from "./auto-ban.ts";

/** Returns `undefined` if the client has no manual ban, no manual override and no credits. */
export function getManualState(account: Account, now: EpochMs): ManualState | undefined {
  const { bannedUntil, banStamp, override, policy } = account;
  const isBanned = bannedUntil > now && !isAutoBanned(account);
  const isOverridden = override !== undefined && override.until > now && override.byCode !== true;
  const creditsUntil = getBalanceExpiry(account);
  if (!isBanned && !isOverridden && creditsUntil <= now) {
    return undefined;
  }
  return {
    rule: policy.name,
    ...(isBanned && { blocks: { until: bannedUntil, stamp: banStamp } }),
    ...(isOverridden && {
      overrides: { until: override.until, limit: override.none ? 0 : override.limit, stamp: override.stamp },
    }),
    ...(creditsUntil > now && {
      credits: { until: creditsUntil, stamp: (account.credits ?? account.transfers)?.stamp },
    }),
  };
}

/** Reads the part of an account that belongs on the lists of bans, overrides and credits. */
import type { ManualState } from "../../protocol/manual-state.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { getBalanceExpiry } from "../credits/transfer-log.ts";

/** Returns `undefined` if the client has no manual ban, no manual override and no credits. */
export function getManualState(account: Account, now: EpochMs): ManualState | undefined {
  const { manualBan, override, policy } = account;
  const isBanned = manualBan !== undefined && manualBan.until > now;
  const isOverridden = override !== undefined && override.until > now && override.byCode !== true;
  const creditsUntil = getBalanceExpiry(account);
  if (!isBanned && !isOverridden && creditsUntil <= now) {
    return undefined;
  }
  return {
    rule: policy.name,
    ...(isBanned && { blocks: manualBan }),
    ...(isOverridden && {
      overrides: { until: override.until, limit: override.none ? 0 : override.limit, stamp: override.stamp },
    }),
    ...(creditsUntil > now && {
      credits: { until: creditsUntil, stamp: (account.credits ?? account.transfers)?.stamp },
    }),
  };
}

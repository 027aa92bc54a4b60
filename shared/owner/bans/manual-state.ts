/** Reads the part of an account that belongs on the lists of bans, overrides and credits. */
import type { ManualState } from "../../protocol/manual-state.ts";
import { type EpochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { listHeldCredits } from "../credits/holds.ts";
import { getBalanceExpiry } from "../credits/transfer-log.ts";

function holdsCredits(account: Account): boolean {
  const { lots = [], owed = 0 } = account.credits ?? {};
  const { outgoing, isOpen } = account.transfers ?? {};
  return (
    lots.length + owed + listHeldCredits(account).length > 0 || outgoing !== undefined || isOpen === true
  );
}

/** Returns `undefined` if the client has no manual ban, no manual override and no credits. */
export function getManualState(account: Account, now: EpochMs): ManualState | undefined {
  const { manualBan, override, policy } = account;
  const isBanned = manualBan !== undefined && manualBan.until > now;
  const isOverridden = override !== undefined && override.until > now && override.byCode !== true;
  const hasMovedCredits = account.handedOver !== undefined && !holdsCredits(account);
  const creditsUntil =
    hasMovedCredits && account.handedOver === "retired" ? NEVER : getBalanceExpiry(account);
  if (!isBanned && !isOverridden && creditsUntil <= now) {
    return undefined;
  }

  const stamp = (account.credits ?? account.transfers)?.stamp;
  return {
    rule: policy.name,
    ...(isBanned && { blocks: manualBan }),
    ...(isOverridden && {
      overrides: { until: override.until, limit: override.none ? 0 : override.limit, stamp: override.stamp },
    }),
    ...(creditsUntil > now && {
      credits: {
        until: creditsUntil,
        stamp: stamp && hasMovedCredits ? { ...stamp, isCopied: true } : stamp,
      },
    }),
  };
}

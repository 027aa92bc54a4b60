/** The changes that commands make to an account: resets, bans and overrides. `adjustments.ts` has the others. */

import type { ActionByKind } from "../../protocol/commands.ts";
import { adoptReason } from "../../protocol/reasons.ts";
import { type EpochMs, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { clearUsage } from "../commands/adjustments.ts";
import { forgetAnchor } from "../quota/anchor.ts";
import { getQuota, recordFormerLimit } from "../quota/quota.ts";
import { clearAutoBan, isAutoBanned } from "./auto-ban.ts";

/** Removes what a reset alone would keep: the anchor, the override, top-ups, credits and idempotency keys. */
export function forgetClient(account: Account, now: EpochMs): void {
  forgetAnchor(account, now);
  applyOverride(account, { kind: "override", limit: null }, now);
  account.topUp = undefined;
  account.credits = undefined;
  account.transfers = undefined;
  account.idempotency = undefined;
}

/** Clears the usage and the reservations that hold no credits, and lifts any ban. */
export function resetAccount(account: Account, now: EpochMs): void {
  clearUsage(account, now);
  account.leases.queue.clearReservations(account.credits !== undefined);
  for (const pending of account.waiting) {
    pending.reserved = 0;
  }
  liftBan(account);
}

/** Lifts a manual or automatic ban, and resets the escalation. */
export function liftBan(account: Account): void {
  account.bannedUntil = NEVER;
  account.banStamp = undefined;
  account.autoBan = undefined;
}

/** Returns false if a longer ban stays in force unchanged. */
export function applyBan(account: Account, { until, keepsLonger, stamp }: ActionByKind<"block">): boolean {
  // An automatic ban from shadow mode ends when the rule is enforced, so it must not stand in for this ban.
  if (account.autoBan?.shadow === true) {
    clearAutoBan(account);
  }

  if (keepsLonger === true && account.bannedUntil >= until) {
    if (isAutoBanned(account)) {
      return false;
    }
    const kept = { until: account.bannedUntil, stamp: account.banStamp };
    account.banStamp = adoptReason(kept, { until, stamp });
    return account.banStamp !== kept.stamp;
  }

  account.bannedUntil = until;
  account.banStamp = stamp;
  return true;
}

/** Sets or removes the override. */
export function applyOverride(account: Account, action: ActionByKind<"override">, now: EpochMs): void {
  if (action.limit === null && account.override === undefined) {
    return;
  }
  const { kind: _, ...requested } = action;
  const before = getQuota(account).limit;
  recordFormerLimit(account, now);
  account.override = requested.limit === null ? undefined : requested;
  // The automatic ban was for exceeding a limit that no longer applies.
  if (getQuota(account).limit > before) {
    clearAutoBan(account);
  }
}

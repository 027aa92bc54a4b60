/** A survey asks all isolates to report their usage, before a command that depends on the complete count. */

import type { ActionByKind, Command, CommandAction } from "../../protocol/commands.ts";
import type { Announcement } from "../../protocol/messages.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { buildAnnouncement } from "../announcements.ts";
import { countUsage } from "../quota/quota.ts";
import { knowsAllUsage } from "./known-usage.ts";
import { getTraits } from "./table.ts";

/**
 * Builds an announcement that asks every isolate to report its usage. Both inspecting and resetting an
 * account need the complete usage. The announcement does not claim the client.
 * @param overLimitUntil replaces the end of the account's block
 */
export function buildSurvey(account: Account, now: EpochMs, overLimitUntil?: EpochMs): Announcement {
  account.version += 1;
  // An epoch that is not stored yet is used again after the next load. Hubs would then drop that load's first
  // announcements as duplicates.
  const order = account.epochUnwritten && account.epoch > 0 && { epoch: account.epoch - 1, version: now };
  return { ...buildAnnouncement(account, now, overLimitUntil), ...order, tell: true, isSurvey: true };
}

/**
 * Whether a command depends on usage that isolates have not reported yet.
 * @param account the client's account, if it has one
 */
export function needsSurvey({ action, rule }: Command, account: Account | undefined, now: EpochMs): boolean {
  const { survey } = getTraits(action);
  const isQuick = action.kind === "peek" && action.isQuick;
  if (survey === "none" || isQuick || knowsAllUsage(rule, account, now)) {
    return false;
  }
  return (
    survey !== "for-refund" || account === undefined || countUsage(account, [], now) < getRefundCost(action)
  );
}

const getRefundCost = (action: CommandAction): number =>
  "amount" in action ? action.amount : (action as ActionByKind<"refund">).cost;

/**
 * For a set count, asks every isolate that the owner knows to return its lease. Before the count is set,
 * their reports settle all grants. Afterwards, the owner's replies give them the new count.
 */
export const addRecall = (
  announcement: Announcement,
  { leases }: Account,
  action?: CommandAction,
): Announcement =>
  action !== undefined && getTraits(action).recallsLeases
    ? { ...announcement, recall: [...leases.all.keys()] }
    : announcement;

/** A survey asks all isolates to report their usage, before a command that depends on the complete count. */

import type { ActionByKind, Command, CommandAction } from "../../protocol/commands.ts";
import type { Announcement } from "../../protocol/messages.ts";
import type { RulePolicy } from "../../protocol/policy.ts";
import { isExactPolicy } from "../../rules/bounds/bound.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { buildAnnouncement } from "../announcements.ts";
import { getHeldCost } from "../leases/leases.ts";
import { countUsage } from "../quota/quota.ts";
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
  if (survey === "none" || knowsAllUsage(rule, account, now)) {
    return false;
  }
  return (
    survey !== "for-refund" || account === undefined || countUsage(account, [], now) < getRefundCost(action)
  );
}

/**
 * Under an exact rule, an isolate can only spend what the owner has given it. The owner's count is therefore complete,
 * unless an isolate still holds quota, may release a grant, or uses its local fallback.
 */
function knowsAllUsage(rule: RulePolicy, account: Account | undefined, now: EpochMs): boolean {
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

/**
 * Applies a temporary rule change (`protocol/change.ts`) to an account. Changes arrive with lease requests
 * and commands.
 */
import { type ChangeTerms, getChangeTime } from "../../protocol/change.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { type EpochMs, earlier, NEVER } from "../../time.ts";
import type { Account } from "../account.ts";
import { exceedsPenalty } from "../bans/auto-ban.ts";
import { expireTemporaryLimits, getLimitValue, getQuota, recordFormerLimit } from "./quota.ts";

/**
 * Applies a change if it is newer than the account's, and returns true in that case. An isolate that has not
 * received the change yet therefore cannot undo it.
 */
export function adoptRuleChange(account: Account, change: ChangeTerms | undefined, now: EpochMs): boolean {
  if (change === undefined || change.id <= (account.change?.id ?? 0)) {
    return false;
  }
  // A token bucket refills at the new rate from the time of the change, however late the owner receives it.
  const since = earlier(getChangeTime(change), now);
  expireTemporaryLimits(account, since);
  const before = { capacity: getCapacity(getQuota(account)), blockForMs: account.change?.blockForMs ?? 0 };
  recordFormerLimit(account, since);
  account.change = change;
  expireTemporaryLimits(account, now);
  // Relaxing the rule lifts an automatic ban that was imposed under the stricter rule.
  const isRaised =
    getCapacity(getQuota(account)) > before.capacity && exceedsPenalty(account, getLimitValue(account).limit);
  if (isRaised || (account.change.blockForMs ?? 0) < before.blockForMs) {
    account.autoBan = undefined;
  }
  // An isolate that had missed the change has caused a ban while the rule was not enforced.
  const bannedAt = account.autoBan?.at ?? NEVER;
  if (change.mode !== undefined && bannedAt > since && bannedAt < change.until) {
    account.autoBan = undefined;
  }
  return true;
}

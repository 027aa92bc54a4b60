/** How an owner comes to go by a change of its client's rule (`protocol/change.ts`): Asks and commands bring it. */
import { madeAt, type Terms } from "../protocol/change.ts";
import { capacity } from "../rules/capacity.ts";
import { type EpochMs, earlier } from "../time.ts";
import type { Account } from "./account.ts";
import { exceedsPenalty, pardon } from "./penalty.ts";
import { endOverride, keepFormer, quotaOf } from "./quota.ts";

/**
 * Goes by a change from now on, if it is newer than the account's. An isolate that has yet to hear of it, or is of an older release,
 * undoes nothing. True if it was newer.
 */
export function adopt(account: Account, change: Terms | undefined, now: EpochMs): boolean {
  if (change === undefined || change.id <= (account.change?.id ?? 0)) return false;
  // A bucket has filled at the new pace since the change was made, however late its owner hears of it.
  const since = earlier(madeAt(change), now);
  endOverride(account, since);
  const before = { most: capacity(quotaOf(account)), blockForMs: account.change?.blockForMs ?? 0 };
  keepFormer(account, since);
  account.change = change;
  endOverride(account, now);
  // A penalty from a stricter rule holds no more.
  const isRaised =
    capacity(quotaOf(account)) > before.most && exceedsPenalty(account, quotaOf(account).limit);
  if (isRaised || (account.change.blockForMs ?? 0) < before.blockForMs) pardon(account);
  return true;
}

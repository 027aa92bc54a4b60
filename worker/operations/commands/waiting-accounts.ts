/**
 * After an edit of a rule, an account waits under the earlier rule id until its client returns. Its figures are still those of
 * the earlier window. This converts them to what the client's next request gets.
 */
import type { Env } from "../../../platform/env.ts";
import { getCalendarWindow } from "../../../shared/calendar.ts";
import { getCountingId } from "../../../shared/entries/counting-id.ts";
import { scaleOverride } from "../../../shared/entries/override-rate.ts";
import type { CommandResult } from "../../../shared/protocol/commands.ts";
import type { SharedEntries } from "../../../shared/protocol/entries.ts";
import type { StoredEntry } from "../../../shared/protocol/list-entries.ts";
import type { RulePolicy } from "../../../shared/protocol/policy.ts";
import { canHaveCredits } from "../../../shared/rules/costs/credits.ts";
import { buildPolicy } from "../../../shared/rules/policy.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../../shared/rules/window-alignment.ts";
import { epochMs, later, NEVER } from "../../../shared/time.ts";
import { isUnlimited } from "../../../shared/unlimited.ts";
import { openAccount, type RemoteAccount, share } from "../../engine/moves/remote-account.ts";
import type { WaitUntilContext } from "../../engine/owners/wait-until.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import { findFollowingRule } from "./followed-entries.ts";

/** The maximum number of owners that one page of a list calls. They are called at once. */
const OWNER_READS_MAX = 100;

const getPolicy = (rule: Rule): RulePolicy =>
  buildPolicy(rule, getWindowAlignment(rule, 0, epochMs(Date.now())));

function convertOverride({ override }: SharedEntries, rule: Rule): CommandResult["override"] {
  const scaled = override && scaleOverride(override, getPolicy(rule));
  return scaled ? { limit: scaled.none ? 0 : scaled.limit, until: scaled.until } : null;
}

/** Converts the result of a command that a waiting account has executed. */
export async function convertResult(
  result: CommandResult,
  account: RemoteAccount,
  { rule, change }: RuleHandle,
): Promise<CommandResult> {
  const { entries } = await share(account);
  if (entries.countingId === getCountingId(getPolicy(rule))) {
    return result;
  }

  const override = convertOverride(entries, rule);
  const bannedUntil = entries.ban?.until ?? null;

  const {
    topUp: bought = 0,
    credits,
    creditQuota = 0,
    creditsSpent,
    creditLots,
    periodStart,
    ...rest
  } = result;
  // Only the unspent part of a top-up follows its client.
  const topUp = Math.max(0, Math.min(bought, result.limit - creditQuota - result.count));
  const hasPurchases = canHaveCredits(rule);
  const balance = Math.max(0, credits ?? 0);
  const ownLimit = override?.limit ?? change?.limit ?? rule.limit;
  const limit = hasPurchases && !isUnlimited(ownLimit) ? ownLimit + topUp + balance : ownLimit;

  const now = epochMs(Date.now());
  const periodEnd = rule.calendar ? getCalendarWindow(rule.calendar, now).end : now;
  return {
    ...rest,
    ...(hasPurchases && topUp > 0 && { topUp }),
    ...(hasPurchases &&
      creditLots && { credits: credits ?? 0, creditQuota: balance, creditsSpent: 0, creditLots }),
    ...(result.remaining !== undefined && { remaining: bannedUntil ? 0 : limit, retryAt: bannedUntil }),
    count: 0,
    limit,
    override,
    bannedUntil,
    blockedUntil: bannedUntil,
    resetAt: later(periodEnd, bannedUntil ?? NEVER),
  };
}

/** Converts the limits of listed overrides. Only an owner knows the window of one, so the last entries may be left out. */
export async function convertOverrides(
  {
    env,
    counters,
    background,
  }: { readonly env: Env; readonly counters: readonly RuleHandle[]; readonly background: WaitUntilContext },
  entries: readonly StoredEntry[],
): Promise<readonly StoredEntry[]> {
  const findEditedRule = (entry: StoredEntry): Rule | undefined => {
    const isCurrent = counters.some(({ rule }) => rule.ruleId === entry.ruleVersion);
    const hasRate = entry.limit !== undefined && entry.limit > 0 && !isUnlimited(entry.limit);
    return hasRate && !isCurrent ? findFollowingRule(counters, entry)?.rule : undefined;
  };
  const convert = async (entry: StoredEntry): Promise<StoredEntry> => {
    const rule = findEditedRule(entry);
    if (rule === undefined) {
      return entry;
    }
    const address = {
      version: entry.ruleVersion,
      owners: entry.stamp?.owners ?? rule.owners,
      hash: entry.key,
    };
    const { entries: shared } = await share(openAccount(env, rule, address, background));
    return { ...entry, limit: convertOverride(shared, rule)?.limit ?? entry.limit };
  };

  const last = entries.filter(findEditedRule)[OWNER_READS_MAX - 1];
  const page = last === undefined ? entries : entries.slice(0, entries.indexOf(last) + 1);
  return Promise.all(page.map(convert));
}

/**
 * Quota warnings (`warn_at`). Only the client's owner issues them, so each level is announced once worldwide.
 *
 * A level is announced again after its window has ended, or after more quota has put the client below it. A refund or
 * expiring usage is no such reason. Otherwise usage that hovers around a level would cause a flood.
 *
 * Under a limit of 0, the levels refer to the credits since the last purchase, and each is announced once for it.
 */

import type { RulePolicy } from "../../protocol/policy.ts";
import type { QuotaWarning } from "../../protocol/quota-warning.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { type Spending, sumCosts } from "../../spending.ts";
import { type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import type { Account, WarnedLevel } from "../account.ts";
import { getBalance } from "../credits/credits.ts";
import { addHeldCredits } from "../credits/holds.ts";
import type { Credits } from "../credits/state.ts";
import { getAlgorithm } from "./algorithms.ts";
import { getBaseQuota } from "./period-quota.ts";
import { getOwnLimit, getPeriodEnd, getQuota, isSuspended, omitCharges } from "./quota.ts";
import { takeRemainingWarnings } from "./remaining-warning.ts";

/**
 * The minimum delay before a warning is sent again. Each delay equals the age of the warning, so the delays
 * double. Each alarm also scans all rows of the object, which must not happen more often than this.
 */
export const WARNING_RETRY_MIN: DurationMs = durationMs(10_000);

interface Usage {
  readonly used: number;
  readonly limit: number;
}

const listLevels = ({ warnAt, warnAgainAt = [] }: RulePolicy): readonly number[] =>
  warnAt === undefined ? [] : [warnAt, ...warnAgainAt];

/** Divides instead of multiplying: in floating point, 0.55 × 100 is more than 55. */
const hasReached = (level: number, { used, limit }: Usage): boolean => limit > 0 && used / limit >= level;

/** @param open the charges to leave out, because another rule may still reject their requests */
function measureUsage(account: Account, open: readonly Spending[], now: EpochMs): Usage {
  const quota = getQuota(account);
  const others = account.leases.getAssumedUsage(now);
  const used = getAlgorithm(quota).count(omitCharges(account, open), others, quota, now);
  return { used, limit: getCapacity(quota) };
}

/** Credits that expire or are taken back lower the limit, and reserved credits count as left. */
function measureCredits(account: Account, credits: Credits, open: readonly Spending[], now: EpochMs): Usage {
  const { spent = 0 } = credits;
  const limit = spent + getBalance(addHeldCredits(account, credits, now));
  return { used: Math.max(0, spent - sumCosts(open)), limit };
}

export function noteAllowedCost(account: Account, cost: number | undefined): void {
  account.lastCost = account.policy.warnAt === undefined ? undefined : cost;
}

/** Returns the levels that were announced in a window that has not ended. */
const listWarned = ({ warned = [] }: Account, now: EpochMs): WarnedLevel[] =>
  warned.filter(({ until }) => until > now);

function setWarned(account: Account, warned: readonly WarnedLevel[]): void {
  account.warned = warned.length > 0 ? warned : undefined;
}

/**
 * True if a higher limit has put the client below a level that was announced. The record stays until the level is
 * announced under that limit, so that requests with alternating plans cause no further warnings.
 * @param base the limit without purchases. Returned credits and overage also raise the whole limit, but are no such reason.
 */
const isOutgrown = (record: WarnedLevel, { limit }: Usage, base: number): boolean =>
  base > (record.base ?? 0) &&
  limit > record.limit &&
  !hasReached(record.level, { used: record.used, limit });

/** Call this after a command has added quota or replaced the count. The levels above the usage can be announced again. */
export function rearmWarnings(account: Account, now: EpochMs): void {
  const warned = listWarned(account, now);
  if (warned.length === 0) {
    return;
  }
  const usage = measureUsage(account, [], now);
  const reached = warned.filter(({ level }) => hasReached(level, usage));
  setWarned(account, reached);
}

/** True if a cost was rejected because the quota is used up, and not because it is reserved or the cost is unusually large. */
function hasRunOut(
  { credits, lastCost = 0 }: Account,
  { used, limit }: Usage,
  rejectedCosts: readonly number[],
): boolean {
  const isLow = limit - used < Math.max(limit / 10, lastCost);
  // A client with credits can buy enough for any cost.
  const couldFit = (cost: number): boolean => cost <= limit || credits !== undefined;
  return limit > 0 && isLow && rejectedCosts.some((cost) => used + cost > limit && couldFit(cost));
}

/**
 * Returns the warnings that are due now. They are recorded in the account, so the row must be stored.
 * @param rejectedCosts the costs that were just rejected, unless the client was banned
 */
export function takeDueWarnings(
  account: Account,
  rejectedCosts: readonly number[],
  now: EpochMs,
): readonly QuotaWarning[] {
  account.warningCheckAt = NEVER;
  return [...takeFractionWarnings(account, rejectedCosts, now), ...takeRemainingWarnings(account, now)];
}

function takeFractionWarnings(
  account: Account,
  rejectedCosts: readonly number[],
  now: EpochMs,
): readonly QuotaWarning[] {
  const { policy, key, label = key, leases, setCount } = account;
  // The credits and top-ups of an account that has left are missing here, so its quota would seem used up.
  if (policy.warnAt === undefined || account.away?.isNeeded) {
    return [];
  }

  const open = leases.getOpenCharges(now);
  const prepaid = getOwnLimit(account) === 0 && !isSuspended(account) && account.credits;
  const usage = prepaid ? measureCredits(account, prepaid, open, now) : measureUsage(account, open, now);
  const { used, limit } = usage;
  const base = getCapacity(getBaseQuota(account));
  const warned = listWarned(account, now).map((record) =>
    isOutgrown(record, usage, base)
      ? record
      : { ...record, used, limit: Math.max(limit, record.limit), base: Math.max(base, record.base ?? 0) },
  );

  // A count that was set above a level sends no warning. This is checked here, because the client's plan may have been
  // unknown when the count was set.
  const setAmount = setCount && getPeriodEnd(policy, setCount.at) > now ? setCount.amount : 0;
  const armed = listLevels(policy).filter((level) => {
    if (prepaid) {
      return level > (prepaid.warned ?? 0);
    }
    const record = warned.find((other) => other.level === level);
    const isNew = record === undefined || isOutgrown(record, usage, base);
    return isNew && !hasReached(level, { used: setAmount, limit });
  });
  const due = armed.filter(
    (level) => hasReached(level, usage) || (level === 1 && hasRunOut(account, usage, rejectedCosts)),
  );

  // An isolate does not report that it has spent a grant, so no later step may follow.
  const usageWithOpen = { used: used + sumCosts(open), limit };
  if (armed.some((level) => !due.includes(level) && hasReached(level, usageWithOpen))) {
    account.warningCheckAt = leases.getOpenChargesEnd();
  }

  if (prepaid) {
    account.credits = { ...prepaid, warned: due.at(-1) ?? prepaid.warned };
  } else {
    // The window is the fixed one, or one window length under other algorithms.
    const until = getPeriodEnd(policy, now);
    setWarned(account, [
      ...warned.filter(({ level }) => !due.includes(level)),
      ...due.map((level) => ({ level, until, used, limit, base })),
    ]);
  }
  return due.map((level) => ({
    id: `${policy.version}-${key}-${now}-${level}`,
    rule: policy.name,
    key: label,
    level,
    used,
    limit,
    at: now,
  }));
}

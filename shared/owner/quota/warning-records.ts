/**
 * The records of the warnings that a client has had. An application may charge a card for each warning, so a level is not
 * sent while a record covers it. A refund, a settlement or a return to an earlier plan deletes no record.
 *
 *     armed ── sent, inherited, or passed by a set count ──▶ recorded ── period ends, or more quota ──▶ armed
 *
 * Only `renewWarnings` ends a record. Otherwise a step that states no plan could repeat a warning in a new period.
 */

import type { CalendarUnit } from "../../calendar.ts";
import { FOREVER } from "../../forever.ts";
import type { EpochMs } from "../../time.ts";
import type { Account, WarningRecord } from "../account.ts";
import { getPeriodEnd } from "./period-quota.ts";
import {
  getPlanLimit,
  getRemaining,
  isAt,
  isRemainingLevel,
  isWatched,
  listLevels,
  measureUsage,
} from "./warning-levels.ts";

export const getPlanUnit = ({ policy }: Account): CalendarUnit | undefined => policy.calendar?.unit;

const describePlan = (account: Account): string => `${getPlanLimit(account)} ${getPlanUnit(account)}`;

/** Returns the levels that can be sent under the client's plan. */
export function listArmed(account: Account): number[] {
  if (!isWatched(account)) {
    return [];
  }

  const [limit, unit] = [getPlanLimit(account), getPlanUnit(account)];
  const covering = account.warned.filter((record) => (record.unit ?? unit) === unit && record.limit >= limit);
  return listLevels(account).filter((level) => !covering.some((record) => record.level === level));
}

export function recordLevels(account: Account, levels: readonly number[], now: EpochMs): void {
  for (const level of levels) {
    const [limit, unit] = [getPlanLimit(account), getPlanUnit(account)];
    const added =
      limit > 0
        ? { level, limit, unit, until: getPeriodEnd(account.policy, now) }
        : { level, limit, until: FOREVER };
    const isReplaced = (record: WarningRecord): boolean =>
      record.level === level && record.unit === added.unit && record.until <= added.until;
    account.warned = [...account.warned.filter((record) => !isReplaced(record)), added];
    account.warnedUnder = describePlan(account);
  }
}

/** A purchase has rearmed `warn_remaining`, and the remaining quota has not fallen since. */
const awaitsFall = ({ purchase }: Account, level: number): boolean =>
  isRemainingLevel(level) && purchase?.remaining !== undefined;

/** Records the armed levels at which the client is, without a warning. */
function recordReached(account: Account, isIncluded: (level: number) => boolean, now: EpochMs): void {
  const levels = listArmed(account).filter((level) => isIncluded(level) && !awaitsFall(account, level));
  const usage = levels.length > 0 && measureUsage(account, now);
  recordLevels(
    account,
    levels.filter((level) => usage && isAt(level, usage)),
    now,
  );
}

/**
 * A client that is already at a level when a plan begins inherits any record of it.
 * @param ended records that it inherits under the same plan too
 */
export function inheritWarnings(account: Account, now: EpochMs, ended: readonly WarningRecord[] = []): void {
  if (account.warned.length + ended.length > 0) {
    const isNewPlan = account.warnedUnder !== describePlan(account);
    const records = [...ended, ...account.warned.filter(({ until }) => isNewPlan && until > now)];
    account.warnedUnder = describePlan(account);
    recordReached(account, (level) => records.some((record) => record.level === level), now);
  }
}

/**
 * Ends the records of past periods. Those of `warn_remaining` are inherited too. Call this once a request's limit applies,
 * and before it is charged.
 */
export function renewWarnings(account: Account, now: EpochMs): void {
  const { warned, purchase } = account;
  if ((warned.length === 0 && purchase === undefined) || !isWatched(account)) {
    return;
  }

  // A new period or a higher plan must not hide the fall that follows.
  if (purchase?.remaining !== undefined) {
    const remaining = Math.max(purchase.remaining, getRemaining(measureUsage(account, now)));
    account.purchase = { ...purchase, remaining };
  }

  account.warned = warned.filter(({ until }) => until > now);
  const ended = warned.filter(({ level, until }) => until <= now && isRemainingLevel(level));
  inheritWarnings(account, now, ended);
}

/**
 * Deletes the records of the levels that the client is clear of. Call this after a command has added quota.
 * @param isReplaced true if the count or the balance was replaced. The client has not fallen then, so no warning is due.
 */
export function rearmWarnings(account: Account, now: EpochMs, isReplaced = false): void {
  if (!isWatched(account)) {
    return;
  }

  const usage = measureUsage(account, now);
  account.warned = account.warned.filter(({ level }) => isAt(level, usage));
  if (isReplaced && account.purchase?.remaining !== undefined) {
    account.purchase = { ...account.purchase, remaining: getRemaining(usage) };
  }
  if (isReplaced) {
    recordReached(account, () => true, now);
  }
  inheritWarnings(account, now);
}

/**
 * A purchase rearms every level of `warn_remaining`, even if it leaves the client below it. Otherwise an application that
 * buys at each warning would never buy again.
 * @param isTopUp true if the purchase is of no use under a limit of 0
 */
export function notePurchase(account: Account, amount: number, isTopUp: boolean, now: EpochMs): void {
  const unusable = account.warned.filter(({ limit }) => isTopUp && limit === 0);
  account.warned = account.warned.filter(({ level }) => !isRemainingLevel(level));
  rearmWarnings(account, now);

  account.warned = [...account.warned, ...unusable];
  if (account.policy.warnRemaining !== undefined) {
    account.purchase = { amount, remaining: getRemaining(measureUsage(account, now)) };
  }
}

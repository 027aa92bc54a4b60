/** The levels of `warn_at` and `warn_remaining` that apply to a client, and whether the client is at them. */

import type { RulePolicy } from "../../protocol/policy.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import type { EpochMs } from "../../time.ts";
import type { Account } from "../account.ts";
import { omitReservations } from "../credits/holds.ts";
import { getAlgorithm } from "./algorithms.ts";
import { getBaseQuota, omitSuspension } from "./period-quota.ts";
import { getRequestLimit, getShownQuota, omitCharges } from "./quota.ts";

/** A level of `warn_remaining` has this added, which puts it above every level of `warn_at`. */
export const REMAINING_OFFSET = 2;

export const isRemainingLevel = (level: number): boolean => level >= REMAINING_OFFSET;

export interface Usage {
  readonly used: number;
  readonly limit: number;
}

export const getRemaining = ({ used, limit }: Usage): number => Math.max(0, limit - used);

/** The limit in force, without purchases. */
export const getPlanLimit = (account: Account): number => getCapacity(getBaseQuota(omitSuspension(account)));

/** An account that has left has its credits elsewhere. */
export const isWatched = ({ policy, away }: Account): boolean =>
  (policy.warnAt ?? policy.warnRemaining) !== undefined && away?.isNeeded !== true;

export const listFractions = ({ warnAt, warnAgainAt = [] }: RulePolicy): readonly number[] =>
  warnAt === undefined ? [] : [warnAt, ...warnAgainAt];

/** Under a limit of 0, the levels of `warn_at` refer to the credits instead (`warning.ts`). */
export function listLevels(account: Account): number[] {
  const { policy, purchase, credits, topUp } = account;
  const limit = getPlanLimit(account);

  // A level above the whole quota is not meant for a client that has bought nothing.
  const quota = Math.max(limit, Math.min(getRequestLimit(account), policy.burst ?? Infinity));
  const hasBought = (purchase ?? credits ?? topUp) !== undefined;
  const amounts = policy.warnRemaining?.filter((amount) => hasBought || amount < quota) ?? [];
  return [...(limit > 0 ? listFractions(policy) : []), ...amounts.map((amount) => amount + REMAINING_OFFSET)];
}

/** Leases, reservations, and charges that another rule may still undo count as left. */
export function measureUsage(account: Account, now: EpochMs): Usage {
  const { leases } = account;
  const quota = getShownQuota(omitReservations(omitSuspension(account), now), now);
  const usage = omitCharges(account, leases.getOpenCharges(now));
  return {
    used: getAlgorithm(quota).count(usage, leases.getAssumedUsage(now), quota, now),
    limit: getCapacity(quota),
  };
}

/**
 * A fraction is compared by division: in floating point, 0.55 × 100 is more than 55.
 * @param unconfirmed cost that the client may have spent too
 */
export const isAt = (level: number, { used, limit }: Usage, unconfirmed = 0): boolean =>
  isRemainingLevel(level)
    ? limit - used - unconfirmed <= level - REMAINING_OFFSET
    : limit > 0 && (used + unconfirmed) / limit >= level;

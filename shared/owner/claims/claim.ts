/**
 * A claim ends a client's local allowance in all isolates, so that its owner approves every request, directly or through
 * a lease. The owner renews the claim for as long as the client uses a part of its limit.
 */

import type { RulePolicy } from "../../protocol/policy.ts";
import { isExactPolicy } from "../../rules/bounds/bound.ts";
import { CLAIM_MAX } from "../../rules/bounds/lease-limits.ts";
import { after, between, durationMs, type EpochMs, later } from "../../time.ts";
import type { Account, AnnouncedState } from "../account.ts";
import { countUsage, getExtraQuota, getQuota } from "../quota/quota.ts";

/**
 * Returns the fraction of its limit at which a client is claimed. Every hub and isolate pays for each claim, so by
 * default ordinary clients stay below it. Samples claim a client that reaches many isolates much sooner.
 */
export const getClaimFraction = ({ claimsLate }: Pick<RulePolicy, "claimsLate">): number =>
  claimsLate === true ? 3 / 4 : 1 / 4;

/** A token bucket is also claimed once this fraction of it is leased. */
const LEASED_FRACTION = 1 / 4;

/**
 * A first claim lasts two windows, because a claimed client costs a call for each request once it slows down. Each
 * renewal lasts up to CLAIM_GROWTH times as long, within CLAIM_MAX. Otherwise a busy client of a per-second limit would be
 * announced every second.
 */
const CLAIM_GROWTH = 8;

/**
 * Whether the client needs a claim. Local allowances at other isolates matter once a fraction of the limit is used. An
 * override or a top-up ends them, and so does the first lease request under a rule without leases.
 */
export function shouldClaim(account: Account, now: EpochMs): boolean {
  const { policy, leases, override } = account;
  // An exact rule has no local allowance to end.
  if (isExactPolicy(policy)) {
    return false;
  }
  if ((override && override.byCode !== true) || getExtraQuota(account) !== undefined) {
    return true;
  }
  // A client that was blocked manually before its first request is not claimed.
  if (policy.lease === undefined) {
    return leases.all.size > 0;
  }
  const { limit, burst = Number.POSITIVE_INFINITY } = getQuota(account);
  // Isolates declare their allowances like leases. If those covered a whole token bucket, it could not refill.
  if (leases.totalLeased > burst * LEASED_FRACTION) {
    return true;
  }
  return countUsage(account, [], now) >= Math.min(limit, burst) * getClaimFraction(policy);
}

/** True if the client has no claim, or if its claim is in its last window. */
export const isClaimEnding = ({ announced, policy }: Account, now: EpochMs): boolean =>
  announced.claimedUntil <= after(now, policy.grid.lengthMs);

/** Returns the claim that starts now. Its length varies by key, so that clients that start together are not renewed together. */
export function buildClaim(
  { key, policy, announced, claimedBy }: Account,
  now: EpochMs,
): Pick<AnnouncedState, "claimedUntil" | "claimMs"> {
  // A client that only commands have reached is not busy.
  const previousMs =
    isExactPolicy(policy) || claimedBy === ""
      ? 0
      : Math.max(announced.claimMs, between(now, announced.claimedUntil));
  const factor = 1 - Number.parseInt(key.slice(-2), 16) / 512;
  const renewalMs = Math.floor(factor * Math.min(CLAIM_MAX, CLAIM_GROWTH * previousMs));
  const claimMs = durationMs(Math.max(2 * policy.grid.lengthMs, renewalMs));
  return { claimedUntil: later(announced.claimedUntil, after(now, claimMs)), claimMs };
}

/** Applies the usage that a lease request reports to the account, and replaces the isolate's lease record. */

import { ALGORITHMS } from "../algorithms/table.ts";
import type { LeaseRequest } from "../protocol/messages.ts";
import { REVOKE_TIMEOUT } from "../protocol/messages.ts";
import { getIsolateId, type RulePolicy } from "../protocol/policy.ts";
import { getLeaseTtl } from "../rules/lease-limits.ts";
import type { EpochMs } from "../time.ts";
import { after, between, durationMs, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { getAlgorithm } from "./algorithms.ts";
import { chargeAccount } from "./charges.ts";
import {
  type GrantedCost,
  getHeldCost,
  isAssumedSpent,
  type LeaseRecord,
  toGrantSpending,
} from "./leases.ts";

/**
 * Records the usage that an isolate reports. Returns the cost that it has spent since its last lease request,
 * within the last window.
 */
export function applyUsageReport(
  account: Account,
  request: LeaseRequest,
  previous: LeaseRecord | undefined,
  now: EpochMs,
): number {
  const { leases, policy } = account;
  const newCost = leases.getNewUsage(request, now);
  const confirmedCost = previous === undefined ? 0 : getConfirmedGrantCost(request, previous);
  let remaining = newCost;
  let useDelayMs = previous?.useDelayMs ?? durationMs(0);
  for (const { agoMs, cost } of request.recent) {
    if (remaining <= 0) break;
    const at = after(now, durationMs(-agoMs));
    const usage = { at, cost: Math.min(cost, remaining) };
    const isLate = previous !== undefined && remaining <= confirmedCost && at > previous.until;
    chargeAccount(account, isLate ? toGrantSpending(previous, { ...usage, at: previous.until }) : usage, now);
    remaining -= cost;
    // The delay is capped: usage long after the grant was paid from a lease, or waited for another rule.
    if (previous?.granted !== undefined && at >= previous.granted.at)
      useDelayMs = durationMs(Math.min(REVOKE_TIMEOUT, between(previous.granted.at, at)));
  }
  // `recent` covers only one window, but a token bucket must be charged for older usage too. That usage is
  // dated to the isolate's previous lease request. A grant with `once` is dated as if it had not been reported.
  const olderCost = previous === undefined ? 0 : Math.min(remaining, getHeldCost(previous));
  if (previous !== undefined && olderCost > 0) {
    const isOnce = isAssumedSpent(previous) && ALGORITHMS[policy.algorithm].refillsEvenly;
    const older = { at: isOnce ? previous.until : previous.seenAt, cost: olderCost };
    chargeAccount(account, isOnce ? toGrantSpending(previous, older) : older, now);
  }
  if (previous === undefined) leases.markLost(getIsolateId(request.source));
  const wasRevoked = previous !== undefined && (previous.willReport || previous.revokedAt !== NEVER);
  leases.all.set(request.source, {
    seq: request.seq,
    spent: request.spent,
    seenAt: now,
    until: getLeaseExpiry(policy, now),
    useDelayMs,
    granted: toGrantedCost(now, request.kept, request.keptOpen),
    isShortHold: request.shortHold === true,
    // If requests are waiting, the isolate's lease is too small for them, and the isolate returns it with
    // this message.
    unused: request.want.length > 0 ? 0 : Math.max(0, request.credit - request.spent - request.kept),
    revokedAt: NEVER,
    isLost: false,
    willReport: request.keptOpen !== undefined && wasRevoked,
  });
  // Usage without a timestamp is old. An owner that has forgotten the client need not store it.
  return newCost - remaining;
}

/**
 * Returns how much of a grant with `once` the isolate has spent. That is the oldest part of the new usage. It was spent
 * before the grant expired, although a delayed report dates it later.
 */
const getConfirmedGrantCost = ({ confirmed }: LeaseRequest, previous: LeaseRecord): number =>
  isAssumedSpent(previous) ? Math.min(confirmed - previous.spent, previous.granted?.cost ?? 0) : 0;

export const toGrantedCost = (at: EpochMs, cost: number, open = 0): GrantedCost | undefined =>
  cost > 0 ? { at, cost, ...(open > 0 && { open }) } : undefined;

/**
 * Returns when a lease that is granted now expires. A concurrency slot is held for as long as its rule
 * specifies.
 * @param isPaced true if the isolate has sized the lease by the client's pace
 */
export function getLeaseExpiry(policy: RulePolicy, now: EpochMs, isPaced = false): EpochMs {
  const maxMs = getAlgorithm(policy).getLeaseMs(policy, now);
  return after(now, policy.atOnce === true ? maxMs : getLeaseTtl(policy.grid.lengthMs, maxMs, isPaced));
}

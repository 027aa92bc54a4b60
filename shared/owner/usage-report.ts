/** Applies the usage that a lease request reports to the account, and replaces the isolate's lease record. */

import type { LeaseRequest } from "../protocol/messages.ts";
import { getIsolateId, type RulePolicy } from "../protocol/policy.ts";
import { getLeaseTtl } from "../rules/lease-limits.ts";
import { sumCosts } from "../spending.ts";
import type { EpochMs } from "../time.ts";
import { after, durationMs, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { getAlgorithm } from "./algorithms.ts";
import { chargeAccount } from "./charges.ts";
import { getReservedCost, settleCharges } from "./grant-charges.ts";
import { type GrantedCost, getHeldCost, type LeaseRecord } from "./leases.ts";

/** Records the usage that an isolate reports, and refunds the grants that it has released. Returns true if there were any. */
export function applyUsageReport(
  account: Account,
  request: LeaseRequest,
  previous: LeaseRecord | undefined,
  now: EpochMs,
): boolean {
  const { leases, policy } = account;
  const refunded = previous === undefined ? 0 : settleCharges(account, previous, request, now);
  const newCost = leases.getNewUsage(request, now);
  let remaining = newCost;
  for (const { agoMs, cost } of request.recent) {
    if (remaining <= 0) break;
    chargeAccount(account, { at: after(now, durationMs(-agoMs)), cost: Math.min(cost, remaining) }, now);
    remaining -= cost;
  }
  // `recent` covers only one window, but a token bucket must be charged for older usage too. That usage is
  // dated to the isolate's previous lease request.
  const olderCost = previous === undefined ? 0 : Math.min(remaining, getHeldCost(previous));
  if (previous !== undefined && olderCost > 0)
    chargeAccount(account, { at: previous.seenAt, cost: olderCost }, now);
  if (previous === undefined) leases.markLost(getIsolateId(request.source));
  const wasRevoked = previous !== undefined && (previous.willReport || previous.revokedAt !== NEVER);
  const charges = previous?.charges ?? [];
  leases.all.set(request.source, {
    seq: request.seq,
    spent: request.spent + sumCosts(charges),
    charges,
    seenAt: now,
    until: getLeaseExpiry(policy, now),
    granted: toGrantedCost(now, getReservedCost(request, charges), request.keptOpen),
    isShortHold: request.shortHold === true,
    // If requests are waiting, the isolate's lease is too small for them, and the isolate returns it with
    // this message.
    unused: request.want.length > 0 ? 0 : Math.max(0, request.credit - request.spent - request.kept),
    revokedAt: NEVER,
    isLost: false,
    willReport: request.keptOpen !== undefined && wasRevoked,
  });
  // Usage without a timestamp is old. An owner that has forgotten the client need not store it.
  return refunded > 0 || newCost > remaining;
}

export const toGrantedCost = (at: EpochMs, cost: number, open = 0): GrantedCost | undefined =>
  cost > 0 ? { at, cost, ...(open > 0 && { open: Math.min(open, cost) }) } : undefined;

/**
 * Returns when a lease that is granted now expires. A concurrency slot is held for as long as its rule
 * specifies.
 * @param isPaced true if the isolate has sized the lease by the client's pace
 */
export function getLeaseExpiry(policy: RulePolicy, now: EpochMs, isPaced = false): EpochMs {
  const maxMs = getAlgorithm(policy).getLeaseMs(policy, now);
  return after(now, policy.atOnce === true ? maxMs : getLeaseTtl(policy.grid.lengthMs, maxMs, isPaced));
}

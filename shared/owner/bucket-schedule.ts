/**
 * Requests that reach an isolate during a call share its next lease request. A token bucket would see them as one burst,
 * and could then allow only `burst` requests per round trip, whatever its rate. The owner therefore decides each of them
 * as of the moment at which a call of its own would have arrived. That moment is after the request's arrival.
 */

import type { LeaseRequest } from "../protocol/messages.ts";
import { getCapacity } from "../rules/capacity.ts";
import { type Spending, sumCosts } from "../spending.ts";
import { type EpochMs, epochMs, later, NEVER } from "../time.ts";
import type { Account } from "./account.ts";
import { getAlgorithm } from "./algorithms.ts";
import { getQuota } from "./quota.ts";

export interface BucketSchedule {
  /** For each waiting request: its cost and the time from which it counts, or `undefined` if it does not fit. */
  readonly entries: readonly (Spending | undefined)[];
  /** The usage log with these entries. */
  readonly slots: Spending[];
}

/** Returns `undefined` if the requests are to be decided as of `now`. */
export function scheduleRequests(
  account: Account,
  { source, want, waitedMs }: LeaseRequest,
  now: EpochMs,
): BucketSchedule | undefined {
  if (waitedMs === undefined) return undefined;
  const { leases, bannedUntil, commandedAt, former } = account;
  const quota = getQuota(account);
  const capacity =
    getCapacity(quota) - sumCosts(leases.getPotentialUsage(now)) - leases.queue.getWaitingCost(now);
  // No request is moved before a decision that was made without it, or before a change of the account.
  let from = [
    account.slots.at(-1)?.at ?? NEVER,
    former.at(-1)?.until ?? NEVER,
    bannedUntil,
    commandedAt,
  ].reduce(later);
  // The isolate divides a grant by cost, so it would give several bursts to a request that never fits.
  if (from > now || want.some((cost) => cost > capacity)) return undefined;
  const { add, whenAtMost } = getAlgorithm(quota);
  const receivedAt = leases.all.get(source)?.seenAt ?? now;
  const slots = [...account.slots];
  const entries = want.map((cost, index) => {
    const arrivedAt = epochMs(Math.min(now, receivedAt) - (waitedMs[index] ?? 0));
    const at = whenAtMost(capacity - cost, slots, [], quota, later(from, arrivedAt));
    if (at > now) return undefined;
    from = at;
    add(slots, { at, cost }, quota, now);
    return { at, cost };
  });
  return entries.some((entry) => entry !== undefined) ? { entries, slots } : undefined;
}

/**
 * Requests that reach an isolate during a call share its next lease request. A token bucket would see them as one burst,
 * and could then allow only `burst` requests per round trip, whatever its rate. The owner therefore decides each of them
 * as of the moment at which a call of its own would have arrived. That moment is after the request's arrival.
 *
 * Nearer isolates may have been granted requests since then. A request goes before those only if they all still fit.
 */

import type { LeaseRequest } from "../../protocol/messages.ts";
import { getCapacity } from "../../rules/bounds/capacity.ts";
import { type Spending, sumCosts } from "../../spending.ts";
import { type EpochMs, epochMs, later, NEVER } from "../../time.ts";
import { type Account, getBannedUntil } from "../account.ts";
import { computeDeficit, getAlgorithm, getMergedUntil } from "../quota/algorithms.ts";
import { getLimitValue, getQuota } from "../quota/quota.ts";

export interface BucketSchedule {
  /** For each waiting request: its cost and the time from which it counts, or `undefined` if it does not fit. */
  readonly entries: readonly (Spending | undefined)[];
  /** The usage log with these entries. */
  readonly usage: Spending[];
}

/**
 * Returns the end of the log in which a request may be inserted. Reported usage is dated later than it was allowed, so
 * the bucket before it only seems to have tokens. A grant under another limit has seen another bucket.
 */
export function getGrantRun(account: Account): NonNullable<Account["grantRun"]> {
  const { grantRun, usage } = account;
  const limit = getLimitValue(account);
  return grantRun?.limit.limit === limit.limit && grantRun.limit.capacity === limit.capacity
    ? grantRun
    : { since: usage.at(-1)?.at ?? NEVER, limit };
}

/** Returns `undefined` if the requests are to be decided as of `now`. */
export function scheduleRequests(
  account: Account,
  { source, want, waitedMs }: LeaseRequest,
  now: EpochMs,
): BucketSchedule | undefined {
  if (waitedMs === undefined) {
    return undefined;
  }
  const { leases, commandedAt, former } = account;
  const quota = getQuota(account);
  const capacity =
    getCapacity(quota) - sumCosts(leases.getPotentialUsage(now)) - leases.queue.getWaitingCost(now);
  // No request is moved before a change of the account.
  let from = [
    getGrantRun(account).since,
    getMergedUntil(account.usage),
    former.at(-1)?.until ?? NEVER,
    getBannedUntil(account),
    commandedAt,
  ].reduce(later);
  // The isolate divides a grant by cost, so it would give several bursts to a request that never fits.
  if (from > now || want.some((cost) => cost > capacity)) {
    return undefined;
  }
  const { add, whenAtMost } = getAlgorithm(quota);
  const receivedAt = Math.min(now, leases.all.get(source)?.seenAt ?? now);
  const usage = account.usage.filter(({ at }) => at <= from);
  // The entries that are not in `usage` yet, newest first, each with the tokens that it and the newer ones need.
  const ahead: { entry: Spending; needed: number }[] = [];
  const getNeeded = (at: EpochMs): number => {
    const next = ahead.at(-1);
    return next === undefined ? 0 : Math.max(0, next.needed - quota.limit * (next.entry.at - at));
  };
  for (const entry of account.usage.slice(usage.length).reverse()) {
    ahead.push({ entry, needed: entry.cost + getNeeded(entry.at) });
  }
  const entries = want.map((cost, index) => {
    const maxCost = capacity - cost;
    let at = later(from, epochMs(receivedAt - (waitedMs[index] ?? 0)));
    for (;;) {
      const next = ahead.at(-1)?.entry;
      if (next === undefined || at < next.at) {
        at = whenAtMost(maxCost, usage, [], quota, at);
      }
      if (next === undefined) {
        break;
      }
      if (at < next.at && computeDeficit(usage, quota, at) + getNeeded(at) <= maxCost * quota.grid.lengthMs) {
        break;
      }
      ahead.pop();
      usage.push(next);
      from = next.at;
      at = later(at, from);
    }
    if (at > now) {
      return undefined;
    }
    from = at;
    add(usage, { at, cost }, quota, now);
    return { at, cost };
  });
  for (const { entry } of ahead.reverse()) {
    usage.push(entry);
  }
  return entries.some((entry) => entry !== undefined) ? { entries, usage } : undefined;
}

/**
 * Estimates how many owner calls a claimed client causes in one window, and how many of its requests wait for
 * the owner. The model assumes a constant average rate. The requests may be evenly or randomly spaced, and the
 * model takes whichever costs more. `cost-model.test.ts` compares the estimates with the simulator.
 *
 * - Without leases, every request waits for a call to the owner. The isolate then reports when it allowed the
 *   request. That report is a separate call, unless the next request comes soon.
 * - With leases, a single isolate gets all remaining quota, and several isolates share half of it. One lease
 *   is capped at a fixed fraction of what the owner may still lease, and at the rule's `lease` share. An
 *   isolate requests more once it has used a fixed fraction of its lease.
 * - A lease also ends with time, however little of it was used. An isolate renews a lease whose lifetime is
 *   half over. In a long window, it returns the lease when the client pauses, and the next request waits for a
 *   new one. Each pause therefore costs two calls, and a slow client pauses after every request.
 * - Requests wait once the remaining quota is little more than one unit per isolate, because leases must then
 *   be revoked from other isolates. The first request at each isolate also waits, unless `grace` covers it.
 */
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { IDLE_MAX, IDLE_MIN, REFILL_AT, REFILL_AT_LONG } from "../../shared/isolate/lease-state.ts";
import { ACTIVE_TIMEOUT } from "../../shared/isolate/timeouts.ts";
import { LEASE_FRACTION, LEASE_FRACTION_LONG } from "../../shared/owner/grant.ts";
import { getLeaseTtl, getMaxLeased, isLongWindow } from "../../shared/rules/lease-limits.ts";
import type { Rule } from "../../shared/rules/rule.ts";

export type CallModelRule = Pick<Rule, "limit" | "cost" | "window" | "lease" | "grace" | "algorithm">;

/** Totals for one client in one window. */
export interface CallEstimate {
  readonly calls: number;
  readonly waiting: number;
}

/** How one client's requests arrive. */
interface Arrivals {
  /** The isolates that the client reaches. Each request goes to a random one. */
  readonly isolates: number;
  /** The average time between two requests at the same isolate. */
  readonly gapMs: number;
}

/**
 * The fraction of random gaps that are longer than `IDLE_GAPS` times the recent gaps, which an isolate takes
 * for a pause. The simulator measures 10 to 16 %.
 */
const UNUSUAL_GAP_FRACTION = 1 / 6;

/** @param requests the client's requests in one window, summed over all `isolates` */
export function estimateCalls(rule: CallModelRule, requests: number, isolates: number): CallEstimate {
  const { limit, cost, window, lease, grace } = rule;
  const activeIsolates = Math.min(isolates, requests);
  const arrivals: Arrivals = { isolates: activeIsolates, gapMs: (window * activeIsolates) / requests };
  if (lease === 0 || getMaxLeased(limit, window) === 0) {
    const reportFraction = estimateGapsLongerThan(Math.min(ACTIVE_TIMEOUT, window / 8), arrivals);
    return { calls: requests * (1 + reportFraction), waiting: requests };
  }
  const remaining = Math.max(1, limit - requests * cost);
  const refills = (requests * cost) / estimateUnitsPerRefill(rule, remaining, activeIsolates);
  const { pauses, renewals } = estimateLeaseEnds(rule, requests, arrivals);
  const nearLimitRequests = requests * Math.min(1, ((activeIsolates * cost) / remaining) ** 2 / 3);
  // A request after a pause gets a new lease anyway, and any other request causes at most one refill or renewal.
  const extensions = (1 - pauses / requests) * Math.min(requests, refills + renewals);
  return {
    calls: 2 * pauses + extensions + nearLimitRequests,
    waiting: Math.min(requests, pauses + nearLimitRequests + (grace < cost ? activeIsolates : 0)),
  };
}

/** Estimates how much of its lease an isolate spends before it requests more. */
function estimateUnitsPerRefill(rule: CallModelRule, remaining: number, isolates: number): number {
  const { limit, cost, window, lease } = rule;
  const fraction = isolates <= 1 ? 1 : 1 / (2 * isolates);
  const shareOfQuota = remaining * (lease === "auto" ? fraction : Math.min(fraction, lease));
  const [share, refillAt] = isLongWindow(window)
    ? [LEASE_FRACTION_LONG, REFILL_AT_LONG]
    : [LEASE_FRACTION, REFILL_AT];
  // This solves size = share × (the maximum − size × the other isolates).
  const shareOfBudget = (getMaxLeased(limit, window) * share) / (1 + share * (isolates - 1));
  return Math.max(cost, Math.ceil(Math.min(shareOfQuota, shareOfBudget)) * (1 - refillAt));
}

/**
 * Estimates how often time ends a lease in one window. After a pause, the lease is gone and the next request
 * waits. A renewal happens in the background.
 */
function estimateLeaseEnds(
  { window, algorithm }: CallModelRule,
  requests: number,
  arrivals: Arrivals,
): { readonly pauses: number; readonly renewals: number } {
  const { isolates, gapMs } = arrivals;
  const leaseMs = getLeaseTtl(window, window);
  const renewals = (isolates * window) / (leaseMs / 2);
  if (isLongWindow(window)) {
    const long = estimateGapsLongerThan(IDLE_MAX, arrivals);
    const unusual = Math.min(UNUSUAL_GAP_FRACTION, estimateGapsLongerThan(IDLE_MIN, arrivals));
    return { pauses: requests * (long + (1 - long) * unusual), renewals };
  }
  // All leases expire when a fixed window ends, so each renewal lasts half as long as the one before.
  if (ALGORITHMS[algorithm].hasFixedWindows)
    return { pauses: isolates, renewals: isolates * Math.log2(window / gapMs) };
  return { pauses: requests * Math.exp(-leaseMs / gapMs), renewals };
}

/** Estimates the fraction of requests after which the isolate sees no request from the client for `ms`. */
function estimateGapsLongerThan(ms: number, { isolates, gapMs }: Arrivals): number {
  const randomlySpaced = Math.exp(-ms / gapMs);
  // All of the client's requests in that time go to other isolates.
  const evenlySpaced = (1 - 1 / isolates) ** (Math.ceil((ms * isolates) / gapMs) - 1);
  return Math.max(randomlySpaced, evenlySpaced);
}

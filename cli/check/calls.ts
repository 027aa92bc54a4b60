/**
 * Estimates how many owner calls a claimed client causes in one window, and how many of its requests wait for
 * the owner. The model assumes a steady request rate. `check-rules-cost.test.ts` compares the estimates with
 * the simulator.
 *
 * - Without leases, every request waits for a call to the owner. The isolate then reports when it allowed the
 *   request. That report is a separate call, unless the next request comes soon.
 * - With leases, a single isolate gets all remaining quota, and several isolates share half of it. One lease
 *   is capped at a fixed fraction of what the owner may lease in total, and at the rule's `lease` share. An
 *   isolate requests more once it has used a fixed fraction of its lease.
 * - Requests wait once the remaining quota is little more than one unit per isolate, because leases must then
 *   be revoked from other isolates. The first request at each isolate also waits, unless `grace` covers it.
 */
import { REFILL_AT, REFILL_AT_LONG } from "../../shared/isolate/lease-state.ts";
import { ACTIVE_TIMEOUT } from "../../shared/isolate/timeouts.ts";
import { LEASE_FRACTION, LEASE_FRACTION_LONG } from "../../shared/owner/grant.ts";
import { getMaxLeased, isLongWindow } from "../../shared/rules/lease-limits.ts";
import type { Rule } from "../../shared/rules/rule.ts";

export type CallModelRule = Pick<Rule, "limit" | "cost" | "window" | "lease" | "grace">;

/** Totals for one client in one window. */
export interface CallEstimate {
  readonly calls: number;
  readonly waiting: number;
}

/** @param requests the client's requests in one window, summed over all `isolates` */
export function estimateCalls(rule: CallModelRule, requests: number, isolates: number): CallEstimate {
  const { limit, cost, window, lease, grace } = rule;
  const activeIsolates = Math.min(isolates, requests);
  const maxLeased = getMaxLeased(limit, window);
  if (lease === 0 || maxLeased === 0) {
    // Arrivals are random. This is the probability that the next request comes too late to carry the report.
    const reportProbability = Math.exp(
      (-Math.min(ACTIVE_TIMEOUT, window / 8) * requests) / (activeIsolates * window),
    );
    return { calls: requests * (1 + reportProbability), waiting: requests };
  }
  const remaining = Math.max(1, limit - requests * cost);
  const fraction = activeIsolates <= 1 ? 1 : 1 / (2 * activeIsolates);
  const leaseSize = Math.ceil(remaining * (lease === "auto" ? fraction : Math.min(fraction, lease)));
  const [share, refillAt] = isLongWindow(window)
    ? [LEASE_FRACTION_LONG, REFILL_AT_LONG]
    : [LEASE_FRACTION, REFILL_AT];
  const unitsPerRefill = Math.max(
    cost,
    Math.ceil(Math.min(leaseSize, Math.ceil(maxLeased * share)) * (1 - refillAt)),
  );
  const nearLimitRequests = requests * Math.min(1, ((activeIsolates * cost) / remaining) ** 2 / 3);
  return {
    calls: (requests * cost) / unitsPerRefill + nearLimitRequests,
    waiting: Math.min(requests, nearLimitRequests + (grace < cost ? activeIsolates : 0)),
  };
}

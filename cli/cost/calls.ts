/**
 * Estimates how many owner calls a client causes in one window, and how many of its requests wait for the owner. The model assumes
 * random arrivals at a constant average rate, and no help from other clients in keeping isolates connected. `cost.benchmark.test.ts` compares the estimates
 * with the bill benchmark.
 *
 * - Under a rule without leases, every request is one call.
 * - A slow client takes no lease. Each of its requests is one call.
 * - A request without a lease waits if the client is claimed, or has used its local allowance.
 * - A faster client takes leases that are sized by its pace, and capped by its remaining quota. An isolate requests more once it has
 *   used a fixed fraction of its lease, or when half of the lease's lifetime is over.
 * - Requests wait once the remaining quota is little more than one unit per isolate, because leases must then be revoked from other
 *   isolates.
 */
import { ALGORITHMS } from "../../shared/algorithms/table.ts";
import { WATCH_LEAD_MAX } from "../../shared/isolate/hub/watch-schedule.ts";
import { REFILL_AT, REFILL_AT_LONG } from "../../shared/isolate/leases/lease-state.ts";
import { LEASE_AFTER, SLOW_LEASE } from "../../shared/isolate/leases/pace.ts";
import { LEASE_FRACTION, LEASE_FRACTION_LONG } from "../../shared/owner/leases/grant.ts";
import { getLeaseTtl, getMaxLeased, isLongWindow } from "../../shared/rules/bounds/lease-limits.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getPoissonTail } from "./poisson.ts";

export type CallModelRule = Pick<
  Rule,
  "limit" | "cost" | "window" | "lease" | "grace" | "algorithm" | "spread" | "threshold" | "claimsLate"
> &
  Partial<Pick<Rule, "burst">>;

/** Totals for one client in one window. */
export interface CallEstimate {
  readonly calls: number;
  readonly waiting: number;
}

/** A fast client's lease covers about this much of its traffic (shared/isolate/leases/pace.ts). */
const FAST_LEASE_MS = 45_000;

/**
 * A rule with a short window and a local allowance leases sooner than others. Half of the requests find a lease at this
 * many requests per isolate and window. The number is fitted to the benchmark.
 */
const HALF_LEASED_REQUESTS = 3;

/**
 * @param requests the client's requests in one window, summed over all `isolates`
 * @param claimedShare the share of the time for which the client is claimed
 */
export function estimateCalls(
  rule: CallModelRule,
  requests: number,
  isolates: number,
  claimedShare = 0,
): CallEstimate {
  const { limit, burst = limit, cost, window, lease, threshold, grace, algorithm } = rule;
  const activeIsolates = Math.min(isolates, requests);
  const gapMs = (window * activeIsolates) / requests;
  const maxLeased = getMaxLeased(limit, window, burst);
  const { refillsEvenly } = ALGORITHMS[algorithm];
  const allowance = Math.floor((threshold - 1 + grace) / cost);
  const withoutAllowance = claimedShare + (1 - claimedShare) * getPoissonTail(requests / isolates, allowance);
  // The last part of a token bucket is never leased.
  const leasable = (refillsEvenly ? burst - maxLeased : limit) - estimatePeakUsage(rule, requests);
  if (lease === 0 || maxLeased === 0 || (refillsEvenly && leasable <= 0)) {
    return { calls: requests, waiting: withoutAllowance * requests };
  }

  const remaining = Math.max(1, leasable);
  const refills = (requests * cost) / estimateUnitsPerRefill(rule, remaining, activeIsolates, gapMs);
  const nearLimitRequests = requests * Math.min(1, ((activeIsolates * cost) / remaining) ** 2 / 3);
  const leaseCalls = Math.min(requests, refills + activeIsolates * estimateRenewals(rule, gapMs));
  const unleasedShare = estimateUnleasedShare(rule, gapMs);
  const leasesSooner = allowance > 0 && !isLongWindow(window);
  const withoutLease = leasesSooner
    ? 1 / (1 + (requests / isolates / HALF_LEASED_REQUESTS) ** 2)
    : unleasedShare;
  // The calls at the threshold bring an unclaimed client a lease in time for about half of the later requests.
  const exposedShare = leasesSooner ? (withoutAllowance + claimedShare) / 2 : withoutAllowance;
  return {
    calls: unleasedShare * requests + (1 - unleasedShare) * (leaseCalls + nearLimitRequests),
    waiting:
      exposedShare *
      Math.min(
        requests,
        withoutLease * requests +
          (1 - withoutLease) * nearLimitRequests +
          (grace >= cost ? 0 : activeIsolates),
      ),
  };
}

/** Estimates the most quota that a client has in use during a window with this many requests. */
export function estimatePeakUsage({ limit, cost, algorithm }: CallModelRule, requests: number): number {
  if (!ALGORITHMS[algorithm].refillsEvenly) {
    return requests * cost;
  }
  // A bucket's missing tokens behave like the length of a queue with random arrivals.
  const spareRate = 1 - (requests * cost) / limit;
  return spareRate > 0 ? cost * (1 + Math.log(requests) / (2 * spareRate)) : Number.POSITIVE_INFINITY;
}

/** Estimates the share of requests that find no lease at their isolate. */
function estimateUnleasedShare({ window }: CallModelRule, gapMs: number): number {
  const isLong = isLongWindow(window);
  const recentRequests = (isLong ? getLeaseTtl(window, window, true) / 2 : window) / gapMs;
  // With random arrivals, a client near LEASE_AFTER is above it part of the time. The exponent is fitted to the benchmark.
  const tooSlow = 1 / (1 + (recentRequests / LEASE_AFTER) ** 3);
  // An isolate returns its long leases if no request renews its hub connection in time. The factor is fitted too.
  return tooSlow + (1 - tooSlow) * (isLong ? Math.exp((-0.5 * WATCH_LEAD_MAX) / gapMs) : 0);
}

/** Estimates how often one isolate renews its lease in a window because the lease is getting old. */
function estimateRenewals({ window, algorithm }: CallModelRule, gapMs: number): number {
  // All leases expire when a fixed window ends, so each renewal lasts half as long as the one before.
  if (ALGORITHMS[algorithm].hasFixedWindows && !isLongWindow(window)) {
    return 1 + Math.log2(window / gapMs);
  }
  return window / (getLeaseTtl(window, window, true) / 2);
}

/**
 * Estimates how much of its lease an isolate spends before it requests more.
 * @param gapMs the average time between two requests at the same isolate
 */
function estimateUnitsPerRefill(
  rule: CallModelRule,
  remaining: number,
  isolates: number,
  gapMs: number,
): number {
  const { limit, burst, cost, window, lease } = rule;
  const fraction = isolates <= 1 ? 1 : 1 / (2 * isolates);
  const shareOfQuota = remaining * (lease === "auto" ? fraction : Math.min(fraction, lease));
  const [share, refillAt] = isLongWindow(window)
    ? [LEASE_FRACTION_LONG, REFILL_AT_LONG]
    : [LEASE_FRACTION, REFILL_AT];
  // This solves size = share × (the maximum − size × the other isolates).
  const shareOfBudget = (getMaxLeased(limit, window, burst) * share) / (1 + share * (isolates - 1));
  const pacedSize = Math.max(SLOW_LEASE, (cost * FAST_LEASE_MS) / gapMs);
  return Math.max(cost, Math.ceil(Math.min(shareOfQuota, shareOfBudget, pacedSize)) * (1 - refillAt));
}

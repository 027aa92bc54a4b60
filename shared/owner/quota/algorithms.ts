/**
 * How owners count under each algorithm: which of a client's usage counts, and until when. Everything else
 * about an algorithm is defined in `shared/algorithms/`.
 *
 * An owner gets few requests, so it can afford to log when each unit was spent instead of estimating. Up to
 * USAGE_ENTRIES_MAX timestamps are exact. Beyond that, two neighbouring entries are merged. Merged usage may
 * count for too long, but never for too short a time.
 */
import { ALGORITHMS } from "../../algorithms/table.ts";
import { getCalendarWindow } from "../../calendar.ts";
import type { Algorithm, RulePolicy } from "../../protocol/policy.ts";
import { DEBT_FACTOR_MAX } from "../../rules/costs/response-cost.ts";
import { LIMIT_TIMES_WINDOW_MAX } from "../../rules/parsing/rule-schema.ts";
import { insertSpending, mergeSmallestPair, type Spending } from "../../spending.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  later,
  NEVER,
  windowAt,
  windowEnd,
} from "../../time.ts";

/**
 * The maximum number of entries in a usage log. They take half of a 4 KB row. With 64 entries, a client at 95
 * % of a limit of 300 was rejected with 7 units remaining.
 */
export const USAGE_ENTRIES_MAX = 512;

/** A limit that applied to the client earlier, up to `until`. */
export interface FormerLimit {
  readonly limit: number;
  readonly burst: number;
  readonly until: EpochMs;
  /** The limit ended because a request stated a lower one. */
  readonly byRequest?: boolean | undefined;
}

/** The client's current limit, and its earlier limits, oldest first. */
export interface ClientQuota extends RulePolicy {
  readonly former?: readonly FormerLimit[];
  /** The limit comes from a temporary change, so a higher limit may follow. */
  readonly isChanged?: true;
  /** The part of `limit` that comes from top-ups and credits. Later periods cannot count on it. */
  readonly purchased?: number;
  /** The part of `purchased` that comes from credits. */
  readonly credits?: number;
}

export interface CountingAlgorithm {
  /**
   * Records usage, which may be reported late. `usage` is the owner's usage log, sorted by time. Its format
   * belongs to this algorithm.
   */
  add(usage: Spending[], spending: Spending, policy: ClientQuota, now: EpochMs): void;
  /** Returns the cost that counts now, from both `usage` and `others`. */
  count(usage: readonly Spending[], others: readonly Spending[], policy: ClientQuota, now: EpochMs): number;
  /**
   * Returns the earliest time, not before `now`, at which at most `maxCost` counts if there is no further
   * usage.
   */
  whenAtMost(
    maxCost: number,
    usage: readonly Spending[],
    others: readonly Spending[],
    policy: ClientQuota,
    now: EpochMs,
  ): EpochMs;
  /** Returns how long a lease that is granted now may be used. */
  getLeaseMs(policy: RulePolicy, now: EpochMs): DurationMs;
  /** Merges log entries until at most `maxEntries` remain. */
  shrink(usage: Spending[], maxEntries: number, policy: ClientQuota): void;
}

/** Returns when usage at `at` stops counting under each of the plans of a rule with `windows`. */
export const listExpiries = ({ calendar, windows }: RulePolicy, at: EpochMs): EpochMs[] =>
  calendar && windows ? windows.map((unit) => getCalendarWindow({ ...calendar, unit }, at).end) : [];

/** Entries with the same result count alike under all of those plans. It is 0 if usage at `at` counts under none. */
export const sumRemainingMs = (policy: RulePolicy, at: EpochMs, now: EpochMs): number =>
  listExpiries(policy, at).reduce((sum, end) => sum + Math.max(0, end - now), 0);

/** Keeps usage while it counts under any plan, and merges the entries that count alike under all plans. */
function addToSharedLog(usage: Spending[], spending: Spending, policy: RulePolicy, now: EpochMs): void {
  const getRank = (at: EpochMs): number => sumRemainingMs(policy, at, now);
  for (const entry of [...usage.splice(0), spending]) {
    if (getRank(entry.at) > 0) {
      insertSpending(usage, entry, getRank);
    }
  }
}

/** Creates an algorithm in which each usage entry counts in full until it expires. */
function createWindowAlgorithm(getExpiry: (at: EpochMs, policy: RulePolicy) => EpochMs): CountingAlgorithm {
  return {
    add(usage, spending, policy, now) {
      if (policy.windows !== undefined) {
        addToSharedLog(usage, spending, policy, now);
        return;
      }
      const expiryFor = (at: EpochMs): EpochMs => getExpiry(at, policy);
      insertSpending(usage, spending, expiryFor);
      while (usage.length > 0 && expiryFor((usage[0] as Spending).at) <= now) {
        usage.shift();
      }
      if (usage.length <= USAGE_ENTRIES_MAX) {
        return;
      }
      // Under this limit, only the newest `limit` units affect decisions. Older usage is merged instead of
      // dropped, because the limit may rise.
      let newerCost = -(usage[0] as Spending).cost;
      for (const { cost } of usage) {
        newerCost += cost;
      }
      mergeSmallestPair(usage, newerCost >= policy.limit && !policy.isChanged ? 2 : usage.length);
    },
    count(usage, others, policy, now) {
      let sum = 0;
      let first = 0;
      while (first < usage.length && getExpiry((usage[first] as Spending).at, policy) <= now) {
        first += 1;
      }
      for (let index = first; index < usage.length; index += 1) {
        sum += (usage[index] as Spending).cost;
      }
      for (const { at, cost } of others) {
        if (getExpiry(at, policy) > now) {
          sum += cost;
        }
      }
      return sum;
    },
    whenAtMost(maxCost, usage, others, policy, now) {
      const rest = others.length < 2 ? others : [...others].sort((a, b) => a.at - b.at);
      let [slot, other, sum] = [usage.length - 1, rest.length - 1, 0];
      // Iterate from newest to oldest, because the newest usage expires last.
      while (slot >= 0 || other >= 0) {
        const isOther =
          slot < 0 || (other >= 0 && (rest[other] as Spending).at > (usage[slot] as Spending).at);
        const { at, cost } = (isOther ? rest[other--] : usage[slot--]) as Spending;
        sum += cost;
        if (sum > maxCost) {
          return later(now, getExpiry(at, policy));
        }
      }
      return now;
    },
    getLeaseMs: (policy, now) => between(now, getExpiry(now, policy)),
    shrink(usage, maxEntries) {
      while (usage.length > maxEntries) {
        mergeSmallestPair(usage);
      }
    },
  };
}

/**
 * Splits usage into parts, each dated to the time at which it fits. Cost above the limit is debt, which is
 * paid from at most DEBT_FACTOR_MAX later windows. The caller must add each part to `usage` before it reads the
 * next.
 * @param reserved the part of the limit that open reservations hold
 */
export function* splitIntoInstallments(
  usage: readonly Spending[],
  { at, cost }: Spending,
  quota: ClientQuota,
  reserved: number,
): Iterable<Spending> {
  const { count: counted, whenAtMost: fallsTo } = getAlgorithm(quota);
  const others = reserved > 0 ? [{ at, cost: reserved }] : [];
  const immediate = Math.min(cost, Math.max(0, quota.limit - counted(usage, others, quota, at)));
  if (immediate > 0) {
    yield { at, cost: immediate };
  }
  const laterLimit = quota.limit - (quota.purchased ?? 0);
  for (
    let remaining = Math.min(cost - immediate, DEBT_FACTOR_MAX * laterLimit);
    remaining > 0;
    remaining -= laterLimit
  ) {
    const part = Math.min(remaining, laterLimit);
    yield { at: fallsTo(laterLimit - part, usage, others, quota, at), cost: part };
  }
}

/**
 * Token bucket: it holds up to `burst` tokens, and refills evenly with `limit` tokens per window. Entries are
 * in units of cost × window (ms), so that all values are integers: one millisecond refills `limit`. Rule
 * validation keeps the product below 2^51.
 *
 * Requests that isolates allowed locally may take more tokens than the bucket holds. The debt is capped at
 * what one window refills, and the rest is forgiven. A settlement may owe what DEBT_FACTOR_MAX windows refill.
 */
const tokenBucket: CountingAlgorithm = {
  add(usage, spending, policy) {
    const at = later(spending.at, getMergedUntil(usage));
    // No bucket holds more than this, debt included. A larger entry could not be stored.
    const cost = Math.min(spending.cost * policy.grid.lengthMs, 2 * LIMIT_TIMES_WINDOW_MAX);
    insertSpending(usage, { ...spending, at, cost });
    tokenBucket.shrink(usage, USAGE_ENTRIES_MAX, policy);
  },
  shrink(usage, maxEntries, policy) {
    // Merge the two oldest entries at the time of the later one. This does not change any later result.
    while (usage.length > maxEntries) {
      const { at } = usage[1] as Spending;
      const pair = usage.slice(0, 2);
      const cost = computeDeficit(pair, policy, at);
      const isDebt = pair.some((entry) => entry.isDebt) && cost > getMaxDeficit(policy, policy);
      usage.splice(0, 2, { at, cost, ...(isDebt && { isDebt }) });
    }
  },
  count: (usage, others, policy, now) =>
    Math.ceil(computeDeficit(mergeUsage(usage, others, policy, now), policy, now) / policy.grid.lengthMs),
  whenAtMost(maxCost, usage, others, policy, now) {
    const all = mergeUsage(usage, others, policy, now);
    const from = later(now, all.at(-1)?.at ?? now);
    const excess = computeDeficit(all, policy, from) - maxCost * policy.grid.lengthMs;
    return excess <= 0 ? now : after(from, durationMs(Math.ceil(excess / policy.limit)));
  },
  getLeaseMs: (policy) => policy.grid.lengthMs,
};

/**
 * In a bucket's full log, the first entry summarizes all earlier usage and has consumed the refill up to its
 * time. No other usage may be dated before that time.
 */
export const getMergedUntil = (usage: readonly Spending[]): EpochMs =>
  usage.length < USAGE_ENTRIES_MAX ? NEVER : (usage[0] as Spending).at;

/**
 * Adds `others` to the log. A lease that may be spent later counts as spent now. Otherwise the bucket would
 * appear to have tokens when it has none.
 */
function mergeUsage(
  usage: readonly Spending[],
  others: readonly Spending[],
  { grid }: RulePolicy,
  now: EpochMs,
): readonly Spending[] {
  if (others.length === 0) {
    return usage;
  }
  return [
    ...usage,
    ...others.map(({ at, cost }) => ({
      at: earlier(later(at, getMergedUntil(usage)), now),
      cost: cost * grid.lengthMs,
    })),
  ].sort((a, b) => a.at - b.at);
}

type BucketLimit = Pick<RulePolicy, "limit" | "burst">;

/** Returns the deficit of an empty bucket that owes the refill of this many windows. */
const getMaxDeficit = ({ limit, burst = limit }: BucketLimit, { grid }: RulePolicy, windows = 1): number =>
  (burst + windows * limit) * grid.lengthMs;

/**
 * Returns how far the bucket is from full at `time`. The bucket refills at the rate of the limit that applied
 * in each period. A lower limit forgives more debt, but only while it applies.
 */
export function computeDeficit(usage: readonly Spending[], quota: ClientQuota, time: EpochMs): number {
  const { former = [] } = quota;
  let [sum, last, index] = [0, NEVER, 0];
  /** The deficit that settlements have left. The ordinary cap does not forgive it. */
  let debt = 0;
  const refill = ({ limit }: BucketLimit, until: EpochMs): void => {
    const refilled = limit * Math.max(0, until - last);
    sum = Math.max(0, sum - refilled);
    debt = Math.max(0, debt - refilled);
    last = later(last, until);
  };
  const currentLimit: BucketLimit = former.find(({ until }) => until > time) ?? quota;
  // A larger deficit could not be counted exactly.
  const getMaxDebt = (bucketLimit: BucketLimit): number =>
    Math.min(getMaxDeficit(bucketLimit, quota, DEBT_FACTOR_MAX), 2 * LIMIT_TIMES_WINDOW_MAX);
  const spend = (bucketLimit: BucketLimit, until: number): void => {
    const maxDeficit = Math.max(
      debt > 0 ? 0 : sum,
      getMaxDeficit(bucketLimit, quota),
      getMaxDeficit(currentLimit, quota),
    );
    for (; index < usage.length; index += 1) {
      const { at, cost, isDebt } = usage[index] as Spending;
      if (at >= until) {
        return;
      }
      refill(bucketLimit, at);
      if (isDebt) {
        debt = Math.min(Math.max(sum, getMaxDebt(bucketLimit), getMaxDebt(currentLimit)), sum + cost);
      }
      sum = Math.min(Math.max(maxDeficit, debt), sum + cost);
    }
  };
  for (const formerLimit of former) {
    if (formerLimit === currentLimit) {
      break;
    }
    spend(formerLimit, formerLimit.until);
    refill(formerLimit, formerLimit.until);
  }
  debt = Math.min(debt, getMaxDebt(currentLimit));
  sum = Math.min(sum, Math.max(debt, getMaxDeficit(currentLimit, quota)));
  spend(currentLimit, Number.POSITIVE_INFINITY);
  refill(currentLimit, time);
  return sum;
}

const COUNTING: Readonly<Record<Algorithm, CountingAlgorithm>> = {
  "sliding-window": createWindowAlgorithm((at, { grid }) => after(at, grid.lengthMs)),
  "fixed-window": createWindowAlgorithm((at, { grid, calendar }) =>
    calendar === undefined ? windowEnd(grid, windowAt(grid, at)) : getCalendarWindow(calendar, at).end,
  ),
  "token-bucket": tokenBucket,
};

export const getAlgorithm = ({ algorithm }: RulePolicy): CountingAlgorithm => COUNTING[algorithm];

/** Removes `cost` from the usage entries that are closest to the time `chargedAt`, and that still count. */
export function refundUsageAt(
  usage: Spending[],
  { at: chargedAt, cost }: Spending,
  quota: ClientQuota,
  now: EpochMs,
): void {
  const { refillsEvenly } = ALGORITHMS[quota.algorithm];
  const { getLeaseMs } = getAlgorithm(quota);
  const counts = (at: EpochMs): boolean => refillsEvenly || after(at, getLeaseMs(quota, at)) > now;
  // A bucket's log has no entry for a charge that it has never seen, or has merged long ago.
  const getRefillMs = (): number => ((quota.burst ?? quota.limit) / quota.limit + 1) * quota.grid.lengthMs;
  const hasRefilled = refillsEvenly && now - chargedAt > getRefillMs() && !usage.some(({ isDebt }) => isDebt);
  if (!counts(chargedAt) || hasRefilled) {
    return;
  }
  const getDistance = ({ at, spanMs = durationMs(0) }: Spending): number =>
    Math.max(0, chargedAt - at, at - spanMs - chargedAt);
  const closest = usage.filter(({ at }) => counts(at)).sort((a, b) => getDistance(a) - getDistance(b));
  removeCost(usage, closest, refillsEvenly ? cost * quota.grid.lengthMs : cost);
}

/**
 * Removes a charge from the log, as if it had never been made. In a window algorithm, that never takes newer usage. A
 * bucket's charge can have several entries from `at` on, and the oldest go first, so that the rest count no earlier.
 */
export function cancelUsage(usage: Spending[], { at, cost }: Spending, quota: ClientQuota): void {
  if (at === NEVER) {
    return;
  }
  if (ALGORITHMS[quota.algorithm].refillsEvenly) {
    // The entry that summarizes a full log may no longer contain the part that had refilled by its time.
    const refilled = quota.limit * Math.max(0, getMergedUntil(usage) - at);
    const newer = usage.filter((entry) => entry.at >= at);
    // A refund of older usage may have taken this charge's entries instead.
    const older = usage.filter((entry) => entry.at < at).reverse();
    removeCost(usage, [...newer, ...older], cost * quota.grid.lengthMs - refilled);
    return;
  }
  // Every reply cancels its own charge, which is at the end of a long log.
  const newest: Spending[] = [];
  for (let index = usage.length - 1, found = 0; index >= 0 && found < cost; index -= 1) {
    const entry = usage[index] as Spending;
    if (entry.at - (entry.spanMs ?? 0) > at) {
      continue;
    }
    newest.push(entry);
    found += entry.cost;
  }
  removeCost(usage, newest, cost);
}

/** Removes an amount from these entries of the log, in their order. */
export function removeCost(usage: Spending[], entries: readonly Spending[], amount: number): void {
  let remaining = amount;
  for (const entry of entries) {
    if (remaining <= 0) {
      return;
    }
    const rest = entry.cost > remaining ? [{ ...entry, cost: entry.cost - remaining }] : [];
    usage.splice(usage.lastIndexOf(entry), 1, ...rest);
    remaining -= entry.cost;
  }
}

/** Removes `cost` from the newest usage entries. */
export function refundUsage(usage: Spending[], cost: number, policy: RulePolicy): void {
  // With an even refill, log entries are in units of cost × window.
  let remaining = ALGORITHMS[policy.algorithm].refillsEvenly ? cost * policy.grid.lengthMs : cost;
  while (remaining > 0) {
    const last = usage.pop();
    if (last === undefined) {
      return;
    }
    if (last.cost > remaining) {
      usage.push({ ...last, cost: last.cost - remaining });
    }
    remaining -= last.cost;
  }
}

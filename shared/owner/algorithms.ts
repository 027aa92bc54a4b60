/**
 * The algorithms: what of a client's spending counts, and until when. For owners another algorithm is another entry in
 * `ALGORITHMS`, and its capacity in `rules/capacity.ts`. Isolates tell quotas by it in `isolate/shown.ts`.
 *
 * An owner is asked seldom, so it can afford to remember when each unit was spent instead of estimating: up to
 * SLOTS moments are exact. Beyond that two neighbours are merged, and then count too long, never too short.
 */
import { calendarWindow } from "../calendar.ts";
import type { Algorithm, RulePolicy } from "../protocol/policy.ts";
import { OWED_MAX } from "../rules/answers.ts";
import { insert, mergeLeast, type Spending } from "../spending.ts";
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
} from "../time.ts";

/**
 * Up to so many admissions that count are known one by one. They take half of a row of 4 KB; with 64 a client at 95 % of a
 * limit of 300 was denied with 7 units left.
 */
export const SLOTS = 512;

/** Another limit that a client had before, until that time. */
export interface FormerLimit {
  readonly limit: number;
  readonly burst: number;
  readonly until: EpochMs;
}

/** The client's limit now, and the limits that held before, oldest first. */
export interface ClientQuota extends RulePolicy {
  readonly former?: readonly FormerLimit[];
  /** The limit is that of a change, and a higher one may follow. */
  readonly isChanged?: true;
}

export interface CountingMethod {
  /** Quota flows in evenly, by the limit that holds at the time. Debts are paid by that, and slots are in cost × window. */
  readonly isFlow: boolean;
  /** Takes what was spent; it may come late. `slots` is the owner's memory, by time, and this algorithm's alone. */
  add(slots: Spending[], spending: Spending, policy: ClientQuota, now: EpochMs): void;
  /** Cost that counts now. `others` counts as well. */
  counted(slots: readonly Spending[], others: readonly Spending[], policy: ClientQuota, now: EpochMs): number;
  /** The first moment, not before `now`, at which no more than `most` counts if nobody spends anything more. */
  fallsTo(
    most: number,
    slots: readonly Spending[],
    others: readonly Spending[],
    policy: ClientQuota,
    now: EpochMs,
  ): EpochMs;
  /** How long credit that is lent now may be used. */
  lendMs(policy: RulePolicy, now: EpochMs): DurationMs;
  /** Remembers no more than so many moments. */
  shrink(slots: Spending[], most: number, policy: ClientQuota): void;
}

/** An algorithm under which all of a spending counts until one moment. */
function untilEnd(endOf: (at: EpochMs, policy: RulePolicy) => EpochMs): CountingMethod {
  return {
    isFlow: false,
    add(slots, spending, policy, now) {
      const ends = (at: EpochMs): EpochMs => endOf(at, policy);
      insert(slots, spending, ends);
      while (slots.length > 0 && ends((slots[0] as Spending).at) <= now) slots.shift();
      if (slots.length <= SLOTS) return;
      // Under this limit nothing depends on what came before the last `limit`. It is joined and not dropped, as the limit may rise.
      let newer = -(slots[0] as Spending).cost;
      for (const { cost } of slots) newer += cost;
      mergeLeast(slots, newer >= policy.limit && !policy.isChanged ? 2 : slots.length);
    },
    counted(slots, others, policy, now) {
      let sum = 0;
      let first = 0;
      while (first < slots.length && endOf((slots[first] as Spending).at, policy) <= now) first += 1;
      for (let place = first; place < slots.length; place += 1) sum += (slots[place] as Spending).cost;
      for (const { at, cost } of others) if (endOf(at, policy) > now) sum += cost;
      return sum;
    },
    fallsTo(most, slots, others, policy, now) {
      const rest = others.length < 2 ? others : [...others].sort((a, b) => a.at - b.at);
      let [slot, other, sum] = [slots.length - 1, rest.length - 1, 0];
      // Newest first: what counts for longest has to go last.
      while (slot >= 0 || other >= 0) {
        const isOther =
          slot < 0 || (other >= 0 && (rest[other] as Spending).at > (slots[slot] as Spending).at);
        const { at, cost } = (isOther ? rest[other--] : slots[slot--]) as Spending;
        sum += cost;
        if (sum > most) return later(now, endOf(at, policy));
      }
      return now;
    },
    lendMs: (policy, now) => between(now, endOf(now, policy)),
    shrink(slots, most) {
      while (slots.length > most) mergeLeast(slots);
    },
  };
}

/**
 * Spending in the parts that fit, each when there is room for it: what goes beyond the limit is owed, and is paid out of the windows
 * to come, of OWED_MAX at most. Each part is to be added before the next is asked for.
 */
export function* inTurn(
  slots: readonly Spending[],
  { at, cost }: Spending,
  quota: ClientQuota,
): Iterable<Spending> {
  const { counted, fallsTo } = algorithmOf(quota);
  const now = Math.min(cost, Math.max(0, quota.limit - counted(slots, [], quota, at)));
  if (now > 0) yield { at, cost: now };
  for (let left = Math.min(cost - now, OWED_MAX * quota.limit); left > 0; left -= quota.limit) {
    const part = Math.min(left, quota.limit);
    yield { at: fallsTo(quota.limit - part, slots, [], quota, at), cost: part };
  }
}

/**
 * Token bucket: it holds up to `burst`, and `limit` flows in per window, evenly. Entries are in cost × window (ms), so
 * that all is in whole numbers: a millisecond brings `limit`. Rules keep the product below 2^51.
 *
 * What was admitted without asking may take more out than there is. Such a debt is paid off in one window; what goes
 * beyond it is forgiven.
 */
const bucket: CountingMethod = {
  isFlow: true,
  add(slots, spending, policy) {
    // In a full list the first entry sums up all before it, and has used the tokens that flowed in until then.
    const at = slots.length < SLOTS ? spending.at : later(spending.at, (slots[0] as Spending).at);
    insert(slots, { ...spending, at, cost: spending.cost * policy.grid.lengthMs });
    bucket.shrink(slots, SLOTS, policy);
  },
  shrink(slots, most, policy) {
    // The oldest two become one at the later's time, which says the same of all that follows.
    while (slots.length > most) {
      const { at } = slots[1] as Spending;
      slots.splice(0, 2, { at, cost: missing(slots.slice(0, 2), policy, at) });
    }
  },
  counted: (slots, others, policy, now) =>
    Math.ceil(missing(withOthers(slots, others, policy, now), policy, now) / policy.grid.lengthMs),
  fallsTo(most, slots, others, policy, now) {
    const all = withOthers(slots, others, policy, now);
    const from = later(now, all.at(-1)?.at ?? now);
    const tooMuch = missing(all, policy, from) - most * policy.grid.lengthMs;
    return tooMuch <= 0 ? now : after(from, durationMs(Math.ceil(tooMuch / policy.limit)));
  },
  lendMs: (policy) => policy.grid.lengthMs,
};

/** Credit that may be spent later counts as spent now: or there would be room at a time when there is none. */
const withOthers = (
  slots: readonly Spending[],
  others: readonly Spending[],
  { grid }: RulePolicy,
  now: EpochMs,
): readonly Spending[] =>
  others.length === 0
    ? slots
    : [
        ...slots,
        ...others.map(({ at, cost }) => ({ at: earlier(at, now), cost: cost * grid.lengthMs })),
      ].sort((a, b) => a.at - b.at);

type BucketLimit = Pick<RulePolicy, "limit" | "burst">;

/**
 * What is missing from a full bucket then. It filled at the pace of the limit that held at the time. A lower limit forgives
 * more of a debt, but only for as long as it holds.
 */
function missing(slots: readonly Spending[], quota: ClientQuota, then: EpochMs): number {
  const { grid, former = [] } = quota;
  let [sum, last, place] = [0, NEVER, 0];
  const mostOf = ({ limit, burst = limit }: BucketLimit): number => (burst + limit) * grid.lengthMs;
  const fill = ({ limit }: BucketLimit, until: EpochMs): void => {
    sum = Math.max(0, sum - limit * Math.max(0, until - last));
    last = later(last, until);
  };
  const now: BucketLimit = former.find(({ until }) => until > then) ?? quota;
  const spend = (held: BucketLimit, until: number): void => {
    const most = Math.max(sum, mostOf(held), mostOf(now));
    for (; place < slots.length; place += 1) {
      const { at, cost } = slots[place] as Spending;
      if (at >= until) return;
      fill(held, at);
      sum = Math.min(most, sum + cost);
    }
  };
  for (const before of former) {
    if (before === now) break;
    spend(before, before.until);
    fill(before, before.until);
  }
  sum = Math.min(sum, mostOf(now));
  spend(now, Number.POSITIVE_INFINITY);
  fill(now, then);
  return sum;
}

const ALGORITHMS: Readonly<Record<Algorithm, CountingMethod>> = {
  "sliding-window": untilEnd((at, { grid }) => after(at, grid.lengthMs)),
  "fixed-window": untilEnd((at, { grid, calendar }) =>
    calendar === undefined ? windowEnd(grid, windowAt(grid, at)) : calendarWindow(calendar, at).end,
  ),
  "token-bucket": bucket,
};

export const algorithmOf = ({ algorithm }: RulePolicy): CountingMethod => ALGORITHMS[algorithm];

/** Forgets so much of what was spent last. */
export function takeBack(slots: Spending[], cost: number, policy: RulePolicy): void {
  let left = algorithmOf(policy).isFlow ? cost * policy.grid.lengthMs : cost;
  while (left > 0) {
    const last = slots.pop();
    if (last === undefined) return;
    if (last.cost > left) slots.push({ ...last, cost: last.cost - left });
    left -= last.cost;
  }
}

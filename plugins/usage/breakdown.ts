/** Implements the option `by` of `limiter.usage`. */

import { getCalendarWindow } from "../../shared/calendar.ts";
import { quote } from "../../shared/quote.ts";
import { type EpochMs, earlier } from "../../shared/time.ts";
import { BadRequest } from "../../worker/engine/errors.ts";
import type { UsageInterval, UsageOptions } from "../../worker/engine/usage-types.ts";
import { type DatedUsage, splitRange, type UsageRange } from "./periods.ts";

type Interval = NonNullable<UsageOptions["by"]>;

const INTERVALS: readonly Interval[] = ["hour", "day", "month", "period"];

export function parseInterval(by: unknown): Interval | undefined {
  const interval = INTERVALS.find((known) => known === by);
  if (by !== interval) {
    throw new BadRequest(`by: expected "hour", "day", "month" or "period", got ${quote(by)}`);
  }
  return interval;
}

/** Lists the intervals of a range that have begun. The retention period bounds the number of hours. */
export function listIntervals(range: UsageRange, by: Interval, now: EpochMs): ReturnType<typeof splitRange> {
  const calendar = by === "period" ? range.calendar : { unit: by, timeZone: "UTC" };
  const end = earlier(range.end, getCalendarWindow(calendar, now).end);
  return splitRange(
    { calendar, start: range.start, end },
    by === "period" ? undefined : Number.POSITIVE_INFINITY,
  );
}

/** Adds each term to the interval that contains it. */
export function sumByInterval(
  intervals: ReturnType<typeof splitRange>,
  terms: readonly DatedUsage[],
): readonly UsageInterval[] {
  const pending = terms.toSorted((a, b) => b.at - a.at);
  return intervals.map(([start, end]) => {
    let [allowed, rejected] = [0, 0];
    while ((pending.at(-1)?.at ?? end) < end) {
      const term = pending.pop() as DatedUsage;
      allowed += term.allowed;
      rejected += term.rejected;
    }
    // A sum is negative for a moment if the second record of some usage arrives before the first.
    return { start, end, allowed: Math.max(0, allowed), rejected: Math.max(0, rejected) };
  });
}

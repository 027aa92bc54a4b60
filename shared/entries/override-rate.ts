/** Converts an override to another window, so that it keeps its rate. */
import { type CalendarUnit, getOwnCalendar, type PlanCalendar } from "../calendar.ts";
import type { OverrideRate, SharedEntries } from "../protocol/entries.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import { getMaxReplacementLimit } from "../rules/bounds/capacity.ts";
import { UNLIMITED } from "../unlimited.ts";

type Override = NonNullable<SharedEntries["override"]>;

const HOUR_MS = 3_600_000;
const HOURS: Readonly<Record<CalendarUnit, number>> = {
  hour: 1,
  day: 24,
  week: 7 * 24,
  month: 30 * 24,
  year: 365 * 24,
  forever: 365 * 24,
};

/** Calendar windows vary in length, which must not change a limit. */
export const getNominalWindow = (unit: CalendarUnit | undefined, windowMs: number): number =>
  unit === undefined ? windowMs : HOURS[unit] * HOUR_MS;

/** Returns the window of an override. */
export const getRateWindow = (rule: PlanCalendar & Pick<RulePolicy, "atOnce">, windowMs: number): number =>
  rule.atOnce ? 0 : getNominalWindow(getOwnCalendar(rule)?.unit, windowMs);

const getWindow = (policy: RulePolicy): number => getRateWindow(policy, policy.grid.lengthMs);

const getMax = ({ algorithm, grid, limit, burst = limit }: RulePolicy): number =>
  getMaxReplacementLimit({ algorithm, window: grid.lengthMs, limit, burst });

export const getRate = (override: Override, policy: RulePolicy): OverrideRate =>
  override.rate ?? {
    limit: override.none ? 0 : override.limit,
    windowMs: getWindow(policy),
    isMax: override.limit >= getMax(policy),
  };

/** A number of slots says nothing about a window, unless it is 0 or the maximum. */
export const carriesOver = ({ limit, windowMs, isMax }: OverrideRate, isForSlots: boolean): boolean =>
  limit === 0 || isMax === true || (windowMs === 0) === isForSlots;

/** Returns the override under a policy, or `undefined` if its rate does not carry over. */
export function scaleOverride<Item extends Override>(override: Item, policy: RulePolicy): Item | undefined {
  const { rate } = override;
  if (rate === undefined || rate.limit === 0 || rate.limit === UNLIMITED) {
    return override;
  }
  if (!carriesOver(rate, policy.atOnce === true)) {
    return undefined;
  }

  const max = getMax(policy);
  if (rate.isMax) {
    return { ...override, limit: max };
  }
  // The product can exceed the safe integers.
  const [from, to] = [BigInt(rate.windowMs || 1), BigInt(getWindow(policy) || 1)];
  return { ...override, limit: Math.min(max, Number((BigInt(rate.limit) * to + from - 1n) / from)) };
}

/** The windows of a rule, calculated with Temporal. */
import { DAY, type Shape, type Window } from "./program.ts";

export const LENGTHS_MS = {
  day: DAY,
  week: 7 * DAY,
  month: 30 * DAY,
  "7d": 7 * DAY,
  "30d": 30 * DAY,
  forever: 365 * DAY,
};

export interface Span {
  readonly start: number;
  readonly end: number;
}

export const isCalendar = ({ window }: Shape): boolean => !/\d/.test(window);

/** Returns the rule's window and those of its plans. */
export const listWindows = ({ window, plans = {} }: Shape): Window[] => [window, ...Object.values(plans)];

/** @param origin the customer's anchor, or the end of any window that is aligned by the key */
export function getWindow(shape: Shape, origin: number | undefined, at: number): Span {
  const { window, time_zone: zone = "UTC" } = shape;
  if (window === "forever") {
    return { start: 0, end: Number.POSITIVE_INFINITY };
  }
  if (!isCalendar(shape)) {
    const length = LENGTHS_MS[window];
    const start = at - ((((at - (origin ?? 0)) % length) + length) % length);
    return { start, end: start + length };
  }

  // 1 June 2026 is a Monday.
  const first =
    origin === undefined
      ? Temporal.PlainDate.from("2026-06-01").toZonedDateTime(zone)
      : Temporal.Instant.fromEpochMilliseconds(origin).toZonedDateTimeISO(zone);
  const getStart = (index: number): number => first.add({ [`${window}s`]: index }).epochMilliseconds;
  let index = Math.floor((at - first.epochMilliseconds) / LENGTHS_MS[window]) + 1;
  while (getStart(index) > at) {
    index -= 1;
  }
  return { start: getStart(index), end: getStart(index + 1) };
}

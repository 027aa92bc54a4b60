/**
 * Parses a client's anchor: a date on which one of its calendar windows starts, such as the day of its subscription.
 */
import { type Calendar, type ClientCalendar, getUtcOffset } from "../calendar.ts";
import { parseIsoDate } from "../iso-date.ts";

/** A `Date`, Unix time in milliseconds, or an ISO 8601 date with an optional time. */
export type Anchor = Date | number | string;

export const EXPECTED_ANCHOR =
  'a Date, Unix time in milliseconds, or a date such as "2026-01-31" or "2026-01-31T09:30:00Z", from 1980 to 2199';

/** Unix time in seconds, read as milliseconds, is in 1970. The lower bound turns that mistake into an error. */
const ANCHOR_MIN = Date.UTC(1980);
const ANCHOR_END = Date.UTC(2200);

/**
 * Returns the calendar of a client with this anchor, or `undefined` if the anchor is invalid. A string
 * without `Z` or an offset is a local time in the calendar's zone.
 */
export function parseAnchor(value: unknown, { unit, timeZone }: Calendar): ClientCalendar | undefined {
  const instant = value instanceof Date || typeof value === "number" ? Math.floor(Number(value)) : Number.NaN;
  const { time, isLocal } =
    typeof value === "string" ? parseIsoDate(value) : { time: instant, isLocal: false };
  if (!(time >= ANCHOR_MIN && time < ANCHOR_END)) {
    return undefined;
  }
  return { unit, timeZone, anchor: isLocal ? time : time + getUtcOffset(timeZone, time) };
}

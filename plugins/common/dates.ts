/** Parses dates in API calls. */

import { toUnixTime } from "../../shared/calendar.ts";
import { parseIsoDate } from "../../shared/iso-date.ts";

export const DATE_FORMAT =
  "an existing date as YYYY-MM-DD (2026-12-01), a time in ISO 8601 (2026-12-01T10:00:00Z), or Unix time in milliseconds";

const YEAR_OR_MONTH = /^\d{4}(?:-\d\d)?$/;

/** Other lengths are more likely seconds, microseconds, or a date without separators, as is `202612011000`. */
const UNIX_MS = /^(?:0|\d{13}|(?!20)\d{12})$/;

/**
 * Returns Unix time in milliseconds, or `undefined` if the text is ambiguous or the date does not exist.
 * @param timeZone the zone of a time without an offset
 */
export function parseDate(text: string, timeZone?: string): number | undefined {
  if (UNIX_MS.test(text)) {
    return Number(text);
  }

  const { time, isLocal } = parseIsoDate(YEAR_OR_MONTH.test(text) ? `${text}-01-01`.slice(0, 10) : text);
  const zoned = isLocal && timeZone !== undefined && time >= 0 ? toUnixTime(timeZone, time) : time;
  const ms = Number.isNaN(time) ? parseHttpDate(text) : zoned;
  return ms >= 0 ? ms : undefined;
}

/** Accepts exactly the format of `toUTCString`: `Tue, 01 Dec 2026 10:00:00 GMT`. */
function parseHttpDate(text: string): number {
  const date = new Date(text);
  return date.toUTCString() === text ? date.getTime() : Number.NaN;
}

/** Like `parseDate`, but also for the numbers and `Date` objects that a JSON body or the service binding can carry. */
export function parseDateValue(value: unknown, timeZone?: string): number | undefined {
  if (typeof value === "string") {
    return parseDate(value, timeZone);
  }
  const ms = typeof value === "number" || value instanceof Date ? Math.floor(Number(value)) : Number.NaN;
  return UNIX_MS.test(String(ms)) ? ms : undefined;
}

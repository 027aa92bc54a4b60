/**
 * Parses dates in API calls. `Date.parse` alone guesses: it reads `01.12.2026` as 12 January, and
 * `2026-02-31` as 3 March.
 */

import { toUnixTime } from "../../shared/calendar.ts";

export const DATE_FORMAT =
  "an existing date as YYYY-MM-DD (2026-12-01), a time in ISO 8601 (2026-12-01T10:00:00Z), or Unix time in milliseconds";

/** A year, a month, a day, or a day with a time and an optional UTC offset. */
const ISO_8601 =
  /^(\d{4})(?:-(\d\d)(?:-(\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d(?::?\d\d)?)?)?)?)?$/i;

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
  const ms = ISO_8601.test(text) ? parseIso(text, timeZone) : parseHttpDate(text);
  return ms >= 0 ? ms : undefined;
}

function parseIso(text: string, timeZone: string | undefined): number {
  const [, year, month = "01", day = "01", time = "00:00", zone] = ISO_8601.exec(text) ?? [];
  const date = `${year}-${month}-${day}`;
  const exists = new Date(date).getUTCDate() === Number(day);
  // PostgreSQL omits the minutes of an offset.
  const offset = zone?.length === 3 ? `${zone}:00` : (zone?.toUpperCase() ?? "Z");
  const ms = exists ? Date.parse(`${date}T${time}${offset}`) : Number.NaN;
  return zone === undefined && timeZone !== undefined && ms >= 0 ? toUnixTime(timeZone, ms) : ms;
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

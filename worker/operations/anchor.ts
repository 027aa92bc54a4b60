/** Validates the anchor and the times of a call. */

import { type ClientCalendar, toUnixTime } from "../../shared/calendar.ts";
import { EXPECTED_ANCHOR, parseAnchor } from "../../shared/isolate/anchor.ts";
import { quote } from "../../shared/quote.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { BadRequest } from "../engine/errors.ts";

/**
 * Returns the calendar of a client with this anchor, or `undefined` without an anchor. Throws `BadRequest`
 * for an invalid one.
 */
export function resolveAnchor({ name, calendar }: Rule, anchor: unknown): ClientCalendar | undefined {
  if (anchor === undefined || anchor === null) {
    return undefined;
  }
  const anchored = calendar && parseAnchor(anchor, calendar);
  if (anchored !== undefined) {
    return anchored;
  }
  const expected = calendar
    ? EXPECTED_ANCHOR
    : `no value, because the rule ${quote(name)} has no calendar window such as "month"`;
  throw new BadRequest(`anchor: expected ${expected}, got ${quote(anchor)}`);
}

/** Parses a time in the formats of an anchor. A string without `Z` or an offset is a local time in `timeZone`. */
export function parseTime(name: string, value: unknown, timeZone = "UTC"): EpochMs | undefined {
  if (value === undefined) {
    return undefined;
  }
  const time = parseAnchor(value, { unit: "month", timeZone: "UTC" })?.anchor;
  if (time === undefined) {
    throw new BadRequest(`${name}: expected ${EXPECTED_ANCHOR}, got ${quote(value)}`);
  }
  // An offset follows the time of day, which has a colon.
  const isLocal = typeof value === "string" && !/:.*[Z+-]/.test(value);
  return isLocal ? toUnixTime(timeZone, time) : epochMs(time);
}

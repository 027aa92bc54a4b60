/** Determines where a key's windows begin and end under a rule. */

import { getCalendarAlignment, getCalendarWindow } from "../calendar.ts";
import { after, durationMs, type EpochMs, type WindowAlignment, windowAt, windowEnd } from "../time.ts";
import type { Rule } from "./rule.ts";

/**
 * Returns the length and offset of one key's windows. With `align = "key"`, the key's hash shifts the
 * windows, so that clients do not all reset at :00. With `align = "clock"`, windows begin at multiples of
 * their length in Unix time. For calendar windows, the result is correct only for the window that contains
 * `at`. With `align = "first-request"`, the owner replaces the offset.
 * @param tagLo the last 32 bits of the key's tag
 */
export const getWindowAlignment = (
  { window, align, calendar }: Pick<Rule, "window" | "align" | "calendar">,
  tagLo: number,
  at: EpochMs,
): WindowAlignment =>
  calendar === undefined
    ? { lengthMs: window, offsetMs: durationMs(align === "clock" ? 0 : (tagLo >>> 0) % window) }
    : getCalendarAlignment(calendar, at);

/** The end of the key's window that contains `at`. A window that starts with a request is assumed to start at `at`. */
export function getKeyWindowEnd(
  rule: Parameters<typeof getWindowAlignment>[0],
  tagLo: number,
  at: EpochMs,
): EpochMs {
  if (rule.align === "first-request") {
    return after(at, rule.window);
  }
  if (rule.calendar !== undefined) {
    return getCalendarWindow(rule.calendar, at).end;
  }
  const alignment = getWindowAlignment(rule, tagLo, at);
  return windowEnd(alignment, windowAt(alignment, at));
}

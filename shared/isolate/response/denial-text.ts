/** The sentences that tell a rejected client its limit, and when to try again. */

import { formatCount } from "../../format-value.ts";
import type { Rule } from "../../rules/rule.ts";

type LimitTerms = Pick<Rule, "window" | "calendar" | "atOnce" | "cost" | "costBy" | "costAfter">;

/** The units of time and their lengths in ms, longest first. */
const UNITS = [
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000],
  ["second", 1_000],
] as const;

/**
 * Formats a limit, such as `3 requests per minute`. It is in units if a request can cost more than 1.
 * @param hasOwnCost true if a function of the application sets the cost
 */
export function describeLimit(rule: LimitTerms, limit: number, hasOwnCost = false): string {
  const { window, calendar, atOnce, cost, costBy, costAfter } = rule;
  if (atOnce === true) {
    return formatCount(limit, "concurrent request");
  }
  const quota = formatCount(limit, cost === 1 && !costBy && !costAfter && !hasOwnCost ? "request" : "unit");
  if (calendar !== undefined) {
    return calendar.unit === "forever" ? `${quota} in total` : `${quota} per ${calendar.unit}`;
  }
  const [unit, unitMs] = UNITS.find(([, ms]) => window % ms === 0) ?? ["second", 1_000];
  return `${quota} per ${window === unitMs ? unit : formatCount(window / unitMs, unit)}`;
}

/** Formats a wait in the longest unit that fits at least twice. It rounds up, so that a retry is never too early. */
export function describeWait(seconds: number): string {
  const waitMs = Math.max(1, seconds) * 1_000;
  const [unit, unitMs] = UNITS.find(([, ms]) => waitMs >= 2 * ms) ?? ["second", 1_000];
  return formatCount(Math.ceil(waitMs / unitMs), unit);
}

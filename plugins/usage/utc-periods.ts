/** The periods of a usage query. Times are in hours since the Unix epoch. */

import { HOUR_MS } from "./logic/parts.ts";
import type { UsageQuery } from "./logic/usage-query.ts";

/** The first hour of the period (in UTC) that contains this hour. */
export function getPeriodStart(hour: number, by: UsageQuery["by"]): number {
  if (by === "hour") {
    return hour;
  }
  if (by === "day") {
    return hour - (hour % 24);
  }
  const at = new Date(hour * HOUR_MS);
  return Date.UTC(at.getUTCFullYear(), at.getUTCMonth()) / HOUR_MS;
}

/** The first hour of the next month. */
export function getNextMonthStart(hour: number): number {
  const at = new Date(hour * HOUR_MS);
  return Date.UTC(at.getUTCFullYear(), at.getUTCMonth() + 1) / HOUR_MS;
}

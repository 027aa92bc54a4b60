/** A refund counts on an invoice only up to the usage of its charge's period, which the owner may no longer know. */
import type { Env } from "../../platform/env.ts";
import { type ClientCalendar, getCalendarWindow, getUsageCalendar } from "../../shared/calendar.ts";
import type { EpochMs } from "../../shared/time.ts";
import type { RuleHandle } from "../../worker/engine/rule-handle.ts";
import { createUsageReader, listUsageKeys } from "./earlier-secrets.ts";
import { getUsageRuleName } from "./hasher.ts";
import { ARRIVAL_MAX } from "./invoice.ts";
import { HOUR_MS, toEpochHour } from "./logic/parts.ts";
import { UTC_MONTHS } from "./periods.ts";
import { fetchHashedUsageReport } from "./report.ts";

/**
 * Returns the period's usage that has not been refunded, or `undefined` if the records may lack some of it.
 * @param key the client's key in the explicit form
 */
export async function readRefundable(
  env: Env,
  handle: RuleHandle,
  key: string,
  chargedAt: EpochMs,
  anchored?: ClientCalendar,
): Promise<number | undefined> {
  if (chargedAt > Date.now() - ARRIVAL_MAX) {
    return undefined;
  }

  // The query extends to the present, so that the collectors fetch the latest refunds from the owner.
  const { start, end } = getCalendarWindow(getUsageCalendar(handle.rule, anchored) ?? UTC_MONTHS, chargedAt);
  const hours = { from: toEpochHour(start), to: Math.ceil(Date.now() / HOUR_MS) + 1, by: "hour" } as const;
  const [usageKey] = listUsageKeys(handle, key);
  const read = createUsageReader(handle, key);
  const report = await fetchHashedUsageReport(
    env,
    getUsageRuleName(handle.rule),
    hours,
    usageKey,
    read,
  ).catch(() => undefined);
  if (report === undefined || report.pending || report.incomplete) {
    return undefined;
  }

  const rows = report.usage.filter(({ from }) => Date.parse(from) < end);
  return Math.max(
    0,
    rows.reduce((sum, { allowed, split }) => sum + allowed - (split?.[3] ?? 0), 0),
  );
}

/**
 * Expires and erases the personal data of a plug-in that has been removed. Everything else stays, so that the plug-in can
 * continue if it is added again.
 */

import type { EpochMs } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";
import { FIRST_REPORTS_ROW, hasTable } from "../missing-plugins.ts";
import { ErasedClients } from "./erased-clients.ts";
import { deleteExpiredHistory, eraseHistory, HISTORY_RETENTION_MS } from "./history-rows.ts";
import { buildEraseDays, DELETE_EXPIRED, ERASE_CLIENT, RETENTION_DAYS } from "./usage-tables.ts";

const DAY_MS = 86_400_000;

/** An entry of `plugins/metrics/report-store.ts`. Only `beside` names clients: those that were limited at the last report. */
interface StoredReport {
  readonly at: number;
  readonly beside?: Uint8Array;
}

/** Deletes those clients if the last report is from before a time. Returns true if they stay. */
function deleteLimitedClients(kv: Kv, before: number): boolean {
  const row = (kv.get(FIRST_REPORTS_ROW) ?? []) as readonly StoredReport[];
  const reports = row.filter(({ beside }) => beside === undefined);
  if (reports.length === row.length) {
    return false;
  }
  if (reports.some(({ at }) => at >= before)) {
    return true;
  }

  kv.put(FIRST_REPORTS_ROW, reports);
  return false;
}

/** Cleans up a hub that lacks the metrics plug-in. Returns true if personal data is left. */
export const deleteExpiredMetrics = (storage: DurableObjectStorage, now: EpochMs): boolean =>
  [
    deleteExpiredHistory(storage.kv, now),
    deleteLimitedClients(storage.kv, now - HISTORY_RETENTION_MS),
    new ErasedClients(storage).add([], now),
  ].includes(true);

/** Erases clients in a hub that lacks the metrics plug-in. Returns the number of deleted entries. */
export function eraseMetrics({ kv }: DurableObjectStorage, hashes: readonly string[]): number {
  deleteLimitedClients(kv, Number.POSITIVE_INFINITY);
  return eraseHistory(kv, new Set(hashes));
}

/** Cleans up a collector that lacks the usage plug-in. Returns true if personal data is left. */
export function deleteExpiredUsage(storage: DurableObjectStorage, now: EpochMs): boolean {
  const oldestDay = Math.floor(now / DAY_MS) - RETENTION_DAYS;
  const deletions = [
    ["usage", DELETE_EXPIRED.usage, oldestDay],
    ["usage_months", DELETE_EXPIRED.usage_months, oldestDay * 24],
    ["usage_holders", DELETE_EXPIRED.usage_holders, oldestDay * DAY_MS],
    ["usage_final", DELETE_EXPIRED.usage_final, oldestDay * DAY_MS],
    // Only the plug-in moves the journal's rows into the other tables.
    [
      "usage_journal",
      "DELETE FROM usage_journal WHERE NOT EXISTS (SELECT 1 FROM json_each(parts) WHERE value ->> 'hour' >= ?)",
      oldestDay * 24,
    ],
  ] as const;

  let hasData = new ErasedClients(storage).add([], now);
  // Earlier releases lack some of the tables.
  for (const [table, statement, oldest] of deletions.filter(([name]) => hasTable(storage, name))) {
    storage.sql.exec(statement, oldest);
    hasData ||= storage.sql.exec(`SELECT 1 FROM ${table} LIMIT 1`).toArray().length > 0;
  }
  return hasData;
}

/** Erases clients in a collector that lacks the usage plug-in. Returns the number of days that had their usage. */
export function eraseUsage(storage: DurableObjectStorage, keys: readonly string[], now: EpochMs): number {
  // Isolates keep their unsent usage until the plug-in is back.
  new ErasedClients(storage).add(keys, now);

  const days = new Set<unknown>();
  const statements = Object.entries(ERASE_CLIENT).filter(([table]) => hasTable(storage, table));
  const eraseDays = buildEraseDays(Math.floor(now / DAY_MS), RETENTION_DAYS + 2);
  for (const key of keys) {
    for (const [, statement] of statements) {
      storage.sql.exec(statement, key);
    }
    for (const { day } of storage.sql.exec(eraseDays, key).toArray()) {
      days.add(day);
    }
  }

  // The plug-in computes a missing checksum again.
  if (days.size > 0 && hasTable(storage, "usage_checksums")) {
    storage.sql.exec(`DELETE FROM usage_checksums WHERE day IN (${[...days]})`);
  }
  return days.size;
}

/**
 * A checksum of all clients' usage in each hour. Two collectors can have the same sum for a month although each has
 * missed other hours, so a report compares these too. Checksums add up, so the order of the usage does not matter.
 */

import type { Database } from "./database.ts";
import {
  type DayRow,
  type DayTotals,
  HOURS_PER_DAY,
  type Hours,
  selectRows,
  selectTotals,
  sumRow,
} from "./day-rows.ts";
import { ALL_KEYS, type HourChecksums } from "./logic/usage-query.ts";
import type { Steps } from "./steps.ts";

/** @param sign is -1 to subtract the row */
export function addToChecksums(
  checksums: HourChecksums,
  day: number,
  { key, hours }: Omit<DayRow, "label">,
  sign: 1 | -1 = 1,
): void {
  // The weight is the key's FNV-1a hash. It is made odd, so that it cancels no difference.
  let weight = 0x811c9dc5;
  for (let index = 0; index < key.length; index += 1) {
    weight = Math.imul(weight ^ key.charCodeAt(index), 0x01000193);
  }

  for (let hourOfDay = 0; hourOfDay < HOURS_PER_DAY; hourOfDay += 1) {
    const counts = hours[hourOfDay];
    if (counts === undefined) {
      continue;
    }
    const hour = day * HOURS_PER_DAY + hourOfDay;
    const usage = (counts[0] | 0) + Math.imul(counts[1], 0x9e3779b1);
    checksums[hour] = ((checksums[hour] ?? 0) + sign * Math.imul(2 * weight + 1, usage)) | 0;
  }
}

/**
 * The totals share the row of the checksums, because every release deletes or updates that row if the day changes.
 * Version 0.12.0 stores no totals, and ignores them.
 */
type StoredDay = HourChecksums & { totals?: DayTotals };

/** Stores the checksums and totals of completed days, so that a report on a month need not read each client's days. */
export class UsageChecksums {
  readonly #database: Database;
  readonly #stepRows: number;
  /** Increases whenever a completed day changes. */
  #changes = 0;

  constructor(database: Database, stepRows: number) {
    this.#database = database;
    this.#stepRows = stepRows;
    database.exec("CREATE TABLE IF NOT EXISTS usage_checksums (day INTEGER PRIMARY KEY, hours TEXT)");
  }

  #read(day: number): StoredDay | undefined {
    const [row] = this.#database.exec("SELECT hours FROM usage_checksums WHERE day = ?", day);
    return row && JSON.parse(String(row.hours));
  }

  store(day: number, stored: StoredDay): void {
    this.#database.exec("INSERT OR REPLACE INTO usage_checksums VALUES (?, ?)", day, JSON.stringify(stored));
  }

  /** Returns the checksums of a completed day, and the number of rows that it had to read because they were not stored. */
  *load(day: number): Steps<[checksums: HourChecksums, rows: number]> {
    const stored = this.#read(day);
    if (stored !== undefined) {
      const { totals, ...checksums } = stored;
      return [checksums, 0];
    }

    const changesBefore = this.#changes;
    const checksums: HourChecksums = {};
    let count = 0;
    for (let after: string | undefined = ALL_KEYS.after; after !== undefined;) {
      const rows = selectRows(this.#database, day, { ...ALL_KEYS, after }, this.#stepRows);
      for (const row of rows) {
        addToChecksums(checksums, day, row);
      }
      count += rows.length;
      after = rows[this.#stepRows - 1]?.key;
      if (rows.length > 0) {
        yield;
      }
    }

    if (count > 0 && this.#changes === changesBefore) {
      this.store(day, checksums);
    }
    return [checksums, count];
  }

  /** Returns the totals of a completed day, and stores them if they are new. */
  loadTotals(day: number): DayTotals {
    const stored = this.#read(day);
    const totals = stored?.totals ?? selectTotals(this.#database, day);
    if (stored !== undefined && stored.totals === undefined) {
      this.store(day, { ...stored, totals });
    }
    return totals;
  }

  /** Call this when a client's usage on a completed day has changed. */
  update(day: number, key: string, before: Hours, after: Hours): void {
    this.#changes += 1;
    const stored = this.#read(day);
    if (stored === undefined) {
      return;
    }

    for (const [hours, sign] of [
      [before, -1],
      [after, 1],
    ] as const) {
      const [, admitted, denied] = sumRow({ key, label: null, hours });
      addToChecksums(stored, day, { key, hours }, sign);
      stored.totals &&= [stored.totals[0] + sign * admitted, stored.totals[1] + sign * denied];
    }
    this.store(day, stored);
  }

  /** Call this when the usage of many clients on a day has changed. */
  delete(day: number): void {
    this.#changes += 1;
    this.#database.exec("DELETE FROM usage_checksums WHERE day = ?", day);
  }

  deleteBefore(day: number): void {
    this.#database.exec("DELETE FROM usage_checksums WHERE day < ?", day);
  }
}

/**
 * A collector's housekeeping of its days. It deletes expired days, adds completed days to their month, and gives up the
 * clients of the oldest days if the database is almost full. Each step leaves the tables valid, also for version 0.12.0.
 */

import { RETENTION_DAYS } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { HOURS_PER_DAY, toDay } from "./day-rows.ts";
import { type HourlyUsage, isHourExpired } from "./logic/ledger.ts";
import { OTHERS } from "./logic/others.ts";
import { ALL_KEYS } from "./logic/usage-query.ts";
import type { UsageDays } from "./usage-days.ts";

/** Above this size, the oldest days lose their clients' own rows. At 10 GB, an object could store no new usage. */
const DATABASE_BYTES_MAX = 9_000_000_000;

/** Does one step's work at most. Returns the number of rows that it has handled. */
type Task = () => number;

export class UsageCompaction {
  readonly #database: Database;
  readonly #days: UsageDays;
  readonly #stepRows: number;
  #oldestDay = 0;
  /** The first day that still accepts parts. */
  #firstOpenDay = 0;

  constructor(database: Database, days: UsageDays, stepRows: number) {
    this.#database = database;
    this.#days = days;
    this.#stepRows = stepRows;
  }

  /** Call this only after a flush. Otherwise a day could count as completed although it has unflushed usage. */
  advanceTo(hour: number): void {
    this.#oldestDay = toDay(hour) - RETENTION_DAYS;
    this.#firstOpenDay = toDay(hour);
    while (!isHourExpired(this.#firstOpenDay * HOURS_PER_DAY - 1, hour)) {
      this.#firstOpenDay -= 1;
    }

    this.#days.months.deleteBefore(this.#oldestDay * HOURS_PER_DAY);
    this.#days.checksums.deleteBefore(this.#oldestDay);
  }

  /** Works until it has handled this many rows. Returns true if work is left. */
  run(rows: number): boolean {
    for (let left = rows; ;) {
      const task = this.#findExpiry() ?? this.#findSummation() ?? this.#findFolding();
      if (task === undefined || left <= 0) {
        return task !== undefined;
      }
      left -= task();
    }
  }

  /** Returns the first day from `from` up to but not including `to` that has a row besides that of `ignoredKey`. */
  #findDay(from: number, to: number, ignoredKey = ""): number | undefined {
    const query = "SELECT day FROM usage WHERE day >= ? AND day < ? AND key <> ? ORDER BY day LIMIT 1";
    const [row] = this.#database.exec(query, from, to, ignoredKey);
    return row && Number(row.day);
  }

  /** Returns the last key of the rows that one step handles. */
  #findStepEnd(day: number): string {
    const query = "SELECT key FROM usage WHERE day = ? AND key <> ? ORDER BY key LIMIT 1 OFFSET ?";
    const [row] = this.#database.exec(query, day, OTHERS, this.#stepRows - 1);
    return row === undefined ? ALL_KEYS.through : String(row.key);
  }

  #findExpiry(): Task | undefined {
    const day = this.#findDay(0, this.#oldestDay);
    if (day === undefined) {
      return undefined;
    }

    return () => {
      const query = "DELETE FROM usage WHERE day = ? AND key <= ? RETURNING 1";
      return [...this.#database.exec(query, day, this.#findStepEnd(day))].length;
    };
  }

  #findSummation(): Task | undefined {
    const days = this.#days;
    const day = this.#findDay(days.firstUnsummedDay, this.#firstOpenDay);
    // After a rollback, another release may have added the draft's day.
    const draftDay = days.summation.day;
    if (draftDay !== undefined && draftDay !== day) {
      days.summation.discard(draftDay);
    }
    if (day === undefined) {
      days.firstUnsummedDay = Math.max(days.firstUnsummedDay, this.#firstOpenDay);
      return undefined;
    }

    return () => {
      const { isDone, work } = days.summation.step(day);
      if (isDone) {
        days.firstUnsummedDay = day + 1;
      }
      return work;
    };
  }

  #findFolding(): Task | undefined {
    const isFull = (this.#database.databaseSize ?? 0) > DATABASE_BYTES_MAX;
    const day = isFull ? this.#findDay(0, this.#days.firstUnsummedDay, OTHERS) : undefined;
    return day === undefined ? undefined : () => this.#fold(day);
  }

  /** Moves some clients of a day into the row of OTHERS, so that a report can tell that they are missing. */
  #fold(day: number): number {
    const where = "WHERE day = ?1 AND usage.key <> ?2 AND usage.key <= ?3";
    const values = [day, OTHERS, this.#findStepEnd(day)];
    const query = `SELECT ?2 AS key, 24 * day + hour.key AS hour, TOTAL(hour.value ->> 0) AS admitted, TOTAL(hour.value ->> 1) AS denied FROM usage, json_each(hours) AS hour ${where} GROUP BY hour.key`;
    const hours = [...this.#database.exec(query, ...values)];

    this.#database.exec(`DELETE FROM usage ${where}`, ...values);
    this.#days.checksums.delete(day);
    this.#days.add(hours as unknown as readonly HourlyUsage[]);
    return this.#stepRows;
  }
}

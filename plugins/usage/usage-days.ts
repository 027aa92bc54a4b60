/**
 * A collector's table of usage, with a row for each client and day that contains its hours. Completed days
 * are also added up by month.
 */

import {
  buildEraseDays,
  DELETE_EXPIRED,
  listLastDays,
  RETENTION_DAYS,
} from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import type { BookedUsage } from "./logic/book.ts";
import { type HourlyUsage, isHourExpired } from "./logic/ledger.ts";
import { OTHERS } from "./logic/others.ts";
import { USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import { combineSplits, hasFigures, NO_SPLIT, type Split } from "./logic/split.ts";
import type { HourChecksums, UsageQuery, UsageResultRow } from "./logic/usage-query.ts";
import { addToChecksums, UsageChecksums } from "./usage-checksums.ts";
import { UsageMonths } from "./usage-months.ts";
import { type ClientUsageSum, keepTopClients, mergeSums, ResultTooLargeError } from "./usage-sums.ts";
import { getPeriodStart } from "./utc-periods.ts";

const HOURS_PER_DAY = 24;
/** A client counts as known if it was active within this many days, today included. */
const KNOWN_DAYS = 8;
/** While a period is added up, only its top clients stay in memory once it has more than this many. */
const SCANNED_CLIENTS_MAX = 2 * USAGE_RESULT_ROWS_MAX;
/** Above this size, the oldest days lose their clients' own rows. At 10 GB, an object could store no new usage. */
const DATABASE_BYTES_MAX = 9_000_000_000;

/**
 * Adds one hour of a client's usage to its day. Parameters: day, key, label, admitted, denied, hour, and the empty
 * split or NULL. Only a new row has just this usage.
 */
const UPSERT_HOUR = `INSERT INTO usage VALUES (?1, ?2, ?3, ?4, ?5, json_object(?6, json_array(?4, ?5, json(?7)))) ON CONFLICT DO UPDATE SET label = COALESCE(?3, label), admitted = admitted + ?4, denied = denied + ?5, hours = json_set(hours, '$."' || ?6 || '"', json_array(COALESCE(hours -> ?6 ->> 0, 0) + ?4, COALESCE(hours -> ?6 ->> 1, 0) + ?5, json(IIF(hours -> ?6 IS NULL OR ?7 IS NULL, ?7, hours -> ?6 -> 2)))) RETURNING admitted = ?4 AND denied = ?5 AS isNew`;

/** Adds allowed cost to a client's day. Parameters: day, key, label, admitted, all hours. */
const UPSERT_DAY =
  "INSERT INTO usage VALUES (?1, ?2, ?3, ?4, 0, ?5) ON CONFLICT DO UPDATE SET label = COALESCE(?3, label), admitted = admitted + ?4, hours = ?5";

type Row = Record<string, unknown>;

/** The column `hours`, by the hour of the day. */
type Hours = Record<number, readonly [admitted: number, denied: number, split?: Split | undefined]>;

export class UsageDays {
  readonly #database: Database;
  readonly #months: UsageMonths;
  readonly #checksums: UsageChecksums;
  /** The first day that is not part of its month's sums. */
  #firstUnsummedDay: number;
  /** The results of `countClients`, by day. Counting reads all rows of a day. */
  readonly #sizes = new Map<number, number>();
  readonly #onOverflow: ((day: number) => void) | undefined;

  /** @param firstUnsummedDay the last result of `compact`, or 0 if there is none */
  constructor(database: Database, firstUnsummedDay: number, onOverflow?: (day: number) => void) {
    this.#onOverflow = onOverflow;
    this.#database = database;
    this.#firstUnsummedDay = firstUnsummedDay;
    database.exec(
      "CREATE TABLE IF NOT EXISTS usage (day INTEGER, key TEXT, label TEXT, admitted INTEGER, denied INTEGER, hours TEXT, PRIMARY KEY (day, key)) WITHOUT ROWID",
    );
    this.#months = new UsageMonths(database);
    this.#checksums = new UsageChecksums(database);
  }

  /** The number of clients with usage on a day. */
  countClients(day: number): number {
    if (!this.#sizes.has(day)) {
      const [row] = this.#database.exec("SELECT COUNT(*) AS clients FROM usage WHERE day = ?", day);
      this.#sizes.set(day, Number(row?.clients));
    }
    return this.#sizes.get(day) as number;
  }

  #countNewRow(day: number, key: string): void {
    const size = this.#sizes.get(day);
    if (size !== undefined) {
      this.#sizes.set(day, size + 1);
    }
    if (key === OTHERS) {
      this.#onOverflow?.(day);
    }
  }

  /** True if a client was active on this day or in the week before. */
  isKnown(day: number, key: string): boolean {
    const query = `SELECT 1 FROM usage WHERE day IN (${listLastDays(day, KNOWN_DAYS)}) AND key = ? LIMIT 1`;
    return [...this.#database.exec(query, key)].length > 0;
  }

  add(usage: Iterable<HourlyUsage>): void {
    for (const { hour, key, label = null, admitted, denied, split } of usage) {
      const day = Math.floor(hour / HOURS_PER_DAY);
      const values = [admitted, denied, String(hour % HOURS_PER_DAY), split ? "[]" : null];
      const [row] = [...this.#database.exec(UPSERT_HOUR, day, key, label, ...values)];
      if (row?.isNew) {
        this.#countNewRow(day, key);
      }
    }
  }

  /**
   * Adds one client's allowed cost by hour, with one write for each day. Unlike `add`, it also takes days that are
   * already part of their month's sums.
   */
  addForClient(key: string, label: string | null, costs: ReadonlyMap<number, BookedUsage>): void {
    const toDay = (hour: number): number => Math.floor(hour / HOURS_PER_DAY);
    for (const day of new Set(Array.from(costs.keys(), toDay))) {
      const [row] = this.#database.exec("SELECT hours FROM usage WHERE day = ? AND key = ?", day, key);
      if (row === undefined) {
        this.#countNewRow(day, key);
      }
      const hours: Hours = JSON.parse(String(row?.hours ?? "{}"));
      let total = 0;
      let totalSplit: Split | undefined = NO_SPLIT;
      for (const [hour, [cost, split]] of costs) {
        if (toDay(hour) !== day) {
          continue;
        }
        const [admitted, denied, splitBefore] = hours[hour % HOURS_PER_DAY] ?? [0, 0, NO_SPLIT];
        // A correction must not take more than there is, for example after an erasure.
        const added = Math.max(cost, -admitted);
        hours[hour % HOURS_PER_DAY] = [admitted + added, denied, combineSplits(splitBefore, split)];
        total += added;
        totalSplit = combineSplits(totalSplit, split);
      }
      this.#database.exec(UPSERT_DAY, day, key, label, total, JSON.stringify(hours));
      // A late refund only marks the day of its charge, which must not rewrite a whole month.
      if (day >= this.#firstUnsummedDay || (total === 0 && !hasFigures(totalSplit))) {
        continue;
      }
      this.#checksums.delete(day);
      this.#months.add(getPeriodStart(day * HOURS_PER_DAY, "month"), [[key, total, 0, label, totalSplit]]);
    }
  }

  /**
   * Deletes old days, and adds completed days to their month.
   * @returns the first day that has not been added
   */
  compact(hour: number): number {
    const oldestDay = Math.floor(hour / HOURS_PER_DAY) - RETENTION_DAYS;
    this.#database.exec(DELETE_EXPIRED.usage, oldestDay);
    this.#months.deleteBefore(oldestDay * HOURS_PER_DAY);
    this.#checksums.delete(0, oldestDay - 1);
    let firstOpenDay = Math.floor(hour / HOURS_PER_DAY);
    while (!isHourExpired(firstOpenDay * HOURS_PER_DAY - 1, hour)) {
      firstOpenDay -= 1;
    }
    const days = "SELECT DISTINCT day FROM usage WHERE day >= ? AND day < ? ORDER BY day";
    for (const { day } of [...this.#database.exec(days, this.#firstUnsummedDay, firstOpenDay)]) {
      this.#checksums.load(Number(day));
      for (const rows of splitRows(this.#selectDay(Number(day), undefined))) {
        this.#months.add(getPeriodStart(Number(day) * HOURS_PER_DAY, "month"), rows.map(parseSum));
      }
    }
    this.#firstUnsummedDay = Math.max(this.#firstUnsummedDay, firstOpenDay);

    if ((this.#database.databaseSize ?? 0) > DATABASE_BYTES_MAX) {
      this.#foldOldestDay();
    }
    return this.#firstUnsummedDay;
  }

  /** Replaces the rows of the oldest completed day with their sum, so that a report can tell that they are missing. */
  #foldOldestDay(): void {
    const oldest = "SELECT day FROM usage WHERE day < ? AND key <> ? ORDER BY day LIMIT 1";
    for (const row of [...this.#database.exec(oldest, this.#firstUnsummedDay, OTHERS)]) {
      const day = Number(row.day);
      const query =
        "SELECT ?2 AS key, 24 * day + hour.key AS hour, TOTAL(hour.value ->> 0) AS admitted, TOTAL(hour.value ->> 1) AS denied FROM usage, json_each(hours) AS hour WHERE day = ?1 GROUP BY hour.key";
      const hours = [...this.#database.exec(query, day, OTHERS)];
      this.#database.exec("DELETE FROM usage WHERE day = ?", day);
      this.#checksums.delete(day);
      this.add(hours as unknown as readonly HourlyUsage[]);
    }
  }

  /** Returns the days that were deleted. */
  deleteClient(key: string, hour: number): readonly number[] {
    this.#months.deleteClient(key);
    const query = buildEraseDays(Math.floor(hour / HOURS_PER_DAY), RETENTION_DAYS + 1);
    const deleted = Array.from(this.#database.exec(query, key), ({ day }) => Number(day));
    for (const day of deleted) {
      this.#checksums.delete(day);
    }
    return deleted;
  }

  /** @param unflushed usage that is not in the table yet */
  readChecksums({ from, to }: UsageQuery, unflushed: Iterable<Readonly<HourlyUsage>>): HourChecksums {
    const all: HourChecksums = {};
    for (let day = Math.floor(from / HOURS_PER_DAY); day * HOURS_PER_DAY < to; day += 1) {
      Object.assign(
        all,
        day < this.#firstUnsummedDay ? this.#checksums.load(day) : this.#checksums.compute(day),
      );
    }
    for (const { hour, key, admitted, denied } of unflushed) {
      addToChecksums(all, hour, key, admitted, denied);
    }
    return Object.fromEntries(
      Object.entries(all).filter(([hour]) => Number(hour) >= from && Number(hour) < to),
    );
  }

  get isEmpty(): boolean {
    return [...this.#database.exec("SELECT 1 FROM usage LIMIT 1")].length === 0;
  }

  /**
   * Returns usage by time and key. Throws `ResultTooLargeError` if the result would have more than
   * `USAGE_RESULT_ROWS_MAX` rows.
   * @param unflushed usage that is not in the table yet
   */
  read(
    { from, to, by, key }: UsageQuery,
    unflushed: Iterable<Readonly<HourlyUsage>>,
  ): readonly UsageResultRow[] {
    const periods = new Map<number, readonly ClientUsageSum[]>();
    let size = 0;
    const add = (period: number, sums: readonly ClientUsageSum[]): void => {
      const before = periods.get(period) ?? [];
      const merged = mergeSums(before, sums);
      const kept = merged.length > SCANNED_CLIENTS_MAX ? keepTopClients(merged) : merged;
      size += kept.length - before.length;
      periods.set(period, kept);
      if (periods.size > 1 && size > USAGE_RESULT_ROWS_MAX) {
        throw new ResultTooLargeError();
      }
    };
    /** @param rows sorted by key. A row without `hour` belongs to the hour `at`. */
    const addRows = (rows: Iterable<Row>, at: number): void => {
      for (const batch of splitRows(rows)) {
        for (const [hour, group] of Map.groupBy(batch, (row) => Number(row.hour ?? at))) {
          add(getPeriodStart(hour, by), group.map(parseSum));
        }
      }
    };

    for (let at = from; at < to;) {
      // For a single client, reading its days is faster than reading the month of all clients.
      const month = by === "month" && key === undefined ? this.#readMonth(at, to) : undefined;
      const day = Math.floor(at / HOURS_PER_DAY);
      const end = month?.end ?? Math.min(to, (day + 1) * HOURS_PER_DAY);
      if (month !== undefined) {
        add(at, month.sums);
      } else if (by !== "hour" && end - at === HOURS_PER_DAY) {
        addRows(this.#selectDay(day, key), at);
      } else {
        addRows(this.#selectHours(day, key, at, end, by), at);
      }
      at = end;
    }
    const matchesQuery = (used: HourlyUsage): boolean =>
      used.hour >= from && used.hour < to && (key === undefined || key === used.key);
    const sorted = [...unflushed].filter(matchesQuery).sort((a, b) => (a.key < b.key ? -1 : 1));
    addRows(sorted, from);
    return [...periods]
      .map(([at, sums]) => [at, keepTopClients(sums)] as const)
      .sort(([a], [b]) => a - b)
      .flatMap(([at, sums]) => sums.map(([name, ...rest]): UsageResultRow => [name, at, ...rest]));
  }

  /**
   * The sums of the month that begins at this hour, and the hour at which they end. `undefined` if they would
   * extend beyond `to`.
   */
  #readMonth(
    at: number,
    to: number,
  ): { readonly sums: readonly ClientUsageSum[]; readonly end: number } | undefined {
    const end = Math.min(getNextMonthStart(at), this.#firstUnsummedDay * HOURS_PER_DAY);
    const isWhole = at === getPeriodStart(at, "month") && at < end && end <= to;
    const sums = isWhole ? this.#months.read(at) : undefined;
    return sums && { sums, end };
  }

  /** Returns a day's sums, sorted by key. */
  #selectDay(day: number, key: string | undefined): Iterable<Row> {
    const select = "SELECT key, label, admitted, denied, hours FROM usage WHERE day = ?";
    return key === undefined
      ? this.#database.exec(`${select} ORDER BY key`, day)
      : this.#database.exec(`${select} AND key = ?`, day, key);
  }

  /**
   * Returns the usage between two hours of one day. It is split by hour only if `by` is "hour".
   */
  #selectHours(
    day: number,
    key: string | undefined,
    from: number,
    to: number,
    by: UsageQuery["by"],
  ): Iterable<Row> {
    const isHourly = by === "hour";
    return this.#database.exec(
      `SELECT usage.key, label, ${isHourly ? "24 * day + hour.key" : from} AS hour, SUM(hour.value ->> 0) AS admitted, SUM(hour.value ->> 1) AS denied, json_group_array(json(hour.value)) AS hours FROM usage, json_each(usage.hours) AS hour WHERE day = ? AND hour.key + 0 >= ? AND hour.key + 0 < ?${key === undefined ? "" : " AND usage.key = ?"} GROUP BY usage.key${isHourly ? ", hour.key" : ""} ORDER BY usage.key`,
      ...[day, from - day * HOURS_PER_DAY, to - day * HOURS_PER_DAY],
      ...(key === undefined ? [] : [key]),
    );
  }
}

/** Splits rows into batches that fit into memory. */
function* splitRows(rows: Iterable<Row>): Iterable<readonly Row[]> {
  let batch: Row[] = [];
  for (const row of rows) {
    if (batch.length === USAGE_RESULT_ROWS_MAX) {
      yield batch;
      batch = [];
    }
    batch.push(row);
  }
  yield batch;
}

const sumSplits = (hours: Hours): Split | undefined =>
  Object.values(hours).reduce<Split | undefined>((sum, [, , split]) => combineSplits(sum, split), NO_SPLIT);

/** Usage that is not in the table yet has `split` instead of `hours`. */
const parseSum = ({ key, admitted, denied, label = null, hours, split }: Row): ClientUsageSum =>
  [key, admitted, denied, label, hours ? sumSplits(JSON.parse(String(hours))) : split] as ClientUsageSum;

/** The first hour of the next month. */
function getNextMonthStart(hour: number): number {
  const at = new Date(hour * 3_600_000);
  return Date.UTC(at.getUTCFullYear(), at.getUTCMonth() + 1) / 3_600_000;
}

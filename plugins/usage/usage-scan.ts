/**
 * Reads a collector's usage for a report, in steps. A step reads some clients of a day together with their unflushed
 * usage. So a flush between two steps neither hides usage nor repeats it.
 */

import { listLastDays } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import {
  type DayRow,
  HOURS_PER_DAY,
  selectClient,
  selectRows,
  sumRow,
  toDay,
  toDayRows,
} from "./day-rows.ts";
import type { HourlyUsage, Ledger } from "./logic/ledger.ts";
import { USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import {
  ALL_KEYS,
  getKeyRange,
  type HourChecksums,
  type KeyRange,
  type UsageQuery,
  type UsageResultRow,
} from "./logic/usage-query.ts";
import type { Steps } from "./steps.ts";
import { addToChecksums } from "./usage-checksums.ts";
import type { UsageDays } from "./usage-days.ts";
import { type ClientUsageSum, PeriodSums, ResultTooLargeError } from "./usage-sums.ts";
import { getNextMonthStart, getPeriodStart } from "./utc-periods.ts";

/**
 * A report that would read more rows of the table is refused, because the Worker waits only 10 s. This many rows take
 * about 4 s if each has one hour.
 */
const SCANNED_ROWS_MAX = 1_000_000;
/** Each further hour of a row takes this share of that time. */
const HOUR_WEIGHT = 1 / 7;

/** A page ends after about this many rows of the table. Under `by=period`, a row can belong to two periods. */
const PAGE_ROWS = 40_000;
/** A page can also have about this many rows that are not in the table yet. */
const PAGE_UNFLUSHED_ROWS = PAGE_ROWS / 5;

export interface ScanSource {
  readonly database: Database;
  readonly days: UsageDays;
  readonly ledger: Ledger;
  readonly stepRows: number;
}

export interface ScanResult {
  /** Sorted by time and key. */
  readonly rows: readonly UsageResultRow[];
  /** Present if `rows` has all clients by day or month. */
  readonly checksums: HourChecksums | undefined;
}

/** Throws `ResultTooLargeError` if the result has too many rows, or takes too many rows of the table. */
export const scanUsage = (source: ScanSource, query: UsageQuery): Steps<ScanResult> =>
  new UsageScan(source, query).run();

class UsageScan {
  readonly #source: ScanSource;
  readonly #query: UsageQuery;
  readonly #sums = new PeriodSums();
  readonly #checksums: HourChecksums | undefined;
  /** The days that no month's sums cover, and those that they cover. */
  readonly #scannedDays: number[] = [];
  readonly #summedDays: number[] = [];
  /** The number of rows that have been read in all, and since the last pause. */
  #rows = 0;
  #rowsInStep = 0;
  /** The query's unflushed usage by day. It is valid until the next pause. */
  #unflushed: ReadonlyMap<number, readonly Readonly<HourlyUsage>[]> | undefined;

  constructor(source: ScanSource, query: UsageQuery) {
    this.#source = source;
    this.#query = query;
    this.#checksums = query.by !== "hour" && query.key === undefined ? {} : undefined;
  }

  *run(): Steps<ScanResult> {
    this.#addMonths();
    for (const day of this.#scannedDays) {
      yield* this.#addDay(day);
    }

    // The checksums of a day stay stored, so the next attempt gets further than one that is refused here.
    let computedRows = 0;
    for (const day of this.#summedDays) {
      if (computedRows > SCANNED_ROWS_MAX) {
        throw new ResultTooLargeError();
      }
      const [checksums, rows] = yield* this.#source.days.checksums.load(day);
      Object.assign(this.#checksums ?? {}, checksums);
      computedRows += rows;
    }

    return { rows: this.#sums.toRows(), checksums: this.#checksums };
  }

  /** Adds the stored sums of the months that the query covers, and divides its days accordingly. */
  #addMonths(): void {
    const { from, to, by, key, large } = this.#query;
    const { days } = this.#source;
    // For a single client, reading its days is faster. A page needs all clients, and a month lists only the top ones.
    const usesMonths = by === "month" && key === undefined && large === undefined;

    for (let at = from; at < to;) {
      const end = Math.min(getNextMonthStart(at), days.firstUnsummedDay * HOURS_PER_DAY);
      const isWhole = usesMonths && at === getPeriodStart(at, "month") && at < end && end <= to;
      const sums = isWhole ? days.months.read(at) : undefined;
      if (sums === undefined) {
        this.#scannedDays.push(toDay(at));
        at = (toDay(at) + 1) * HOURS_PER_DAY;
        continue;
      }

      this.#sums.add(at, sums);
      for (; at < end; at += HOURS_PER_DAY) {
        this.#summedDays.push(toDay(at));
      }
    }
  }

  *#addDay(day: number): Steps<void> {
    const { database, stepRows } = this.#source;
    const { key } = this.#query;
    const keys = getKeyRange(this.#query);

    for (let after: string | undefined = keys.after; after !== undefined;) {
      const rows: readonly DayRow[] =
        key === undefined
          ? selectRows(database, day, { ...keys, after }, stepRows)
          : selectClient(database, day, key);
      const last: string | undefined = key === undefined ? rows[stepRows - 1]?.key : undefined;
      const unflushed = this.#listUnflushed(day, { after, through: last ?? keys.through });
      this.#addRows(day, rows);
      this.#addRows(day, unflushed);
      this.#checkSize(rows);
      after = last;

      this.#rowsInStep += rows.length + unflushed.length;
      if (this.#rowsInStep >= stepRows) {
        yield;
        [this.#rowsInStep, this.#unflushed] = [0, undefined];
      }
    }
  }

  #listUnflushed(day: number, keys: KeyRange): readonly DayRow[] {
    const { key } = this.#query;
    this.#unflushed ??= Map.groupBy(
      [...this.#source.ledger.pending].filter((usage) => key === undefined || usage.key === key),
      ({ hour }) => toDay(hour),
    );
    return toDayRows((this.#unflushed.get(day) ?? []).filter((usage) => isInRange(usage.key, keys)));
  }

  /** @param all sorted by key */
  #addRows(day: number, all: readonly DayRow[]): void {
    const { from, to, by } = this.#query;
    const start = day * HOURS_PER_DAY;
    const isWholeDay = from <= start && start + HOURS_PER_DAY <= to;
    const rows = isWholeDay ? all : all.flatMap((row) => keepHours(row, from - start, to - start));

    if (this.#checksums !== undefined) {
      for (const row of rows) {
        addToChecksums(this.#checksums, day, row);
      }
    }

    if (by !== "hour") {
      this.#sums.add(getPeriodStart(start, by), rows.map(sumRow));
      return;
    }
    for (const [hour, sums] of groupByHour(rows)) {
      this.#sums.add(start + hour, sums);
    }
  }

  /** Counts the query's rows once it has turned out to be large, so that small queries read each row only once. */
  #checkSize(newRows: readonly DayRow[]): void {
    const threshold = Math.min(USAGE_RESULT_ROWS_MAX, SCANNED_ROWS_MAX);
    const hasJustPassed = this.#rows <= threshold && this.#rows + newRows.length > threshold;
    this.#rows += newRows.length;
    if (!hasJustPassed || this.#query.key !== undefined || this.#query.large !== undefined) {
      return;
    }

    const hoursPerRow =
      newRows.reduce((sum, { hours }) => sum + Object.keys(hours).length, 0) / newRows.length;
    const rowsMax = Math.round(SCANNED_ROWS_MAX / (1 + HOUR_WEIGHT * (hoursPerRow - 1)));
    const query = `SELECT 1 FROM usage WHERE day IN (${this.#scannedDays}) LIMIT 1 OFFSET ?`;
    if ([...this.#source.database.exec(query, rowsMax)].length > 0) {
      throw new ResultTooLargeError();
    }
  }
}

const isInRange = (key: string, { after, through }: KeyRange): boolean => key > after && key <= through;

/** Returns the row with only some hours of its day, or nothing if it has none of them. */
function keepHours(row: DayRow, from: number, to: number): DayRow | [] {
  const hours = Object.entries(row.hours).filter(([hour]) => Number(hour) >= from && Number(hour) < to);
  return hours.length > 0 ? { ...row, hours: Object.fromEntries(hours) } : [];
}

/** Returns the sums by the hour of the day. */
function groupByHour(rows: readonly DayRow[]): ReadonlyMap<number, readonly ClientUsageSum[]> {
  const groups = new Map<number, ClientUsageSum[]>();
  for (const { key, label, hours } of rows) {
    for (const [hour, [admitted, denied, split]] of Object.entries(hours)) {
      const group = groups.get(Number(hour)) ?? [];
      // JSON turns a missing split into `null`.
      group.push([key, admitted, denied, label, split ?? undefined]);
      groups.set(Number(hour), group);
    }
  }
  return groups;
}

/** Returns the last key of the page that begins after a key. */
export function findPageEnd({ database, ledger }: ScanSource, query: UsageQuery, after: string): string {
  const { from, to, by } = query;
  const hoursPerRow = by === "hour" ? Math.min(HOURS_PER_DAY, to - from) : 1;
  const size = Math.ceil(PAGE_ROWS / hoursPerRow);

  // With `IN` and `LIMIT`, SQLite leaves each day as soon as its keys are too high.
  const days = listLastDays(toDay(to - 1), toDay(to - 1) - toDay(from) + 1);
  const select = `SELECT key FROM usage WHERE day IN (${days}) AND key > ? ORDER BY key LIMIT 1 OFFSET ?`;
  const [row] = database.exec(select, after, size - 1);
  const end = row === undefined ? ALL_KEYS.through : String(row.key);

  const unflushed = [...ledger.pending].filter(
    ({ key, hour }) => hour >= from && hour < to && isInRange(key, { after, through: end }),
  );
  return unflushed.map(({ key }) => key).sort()[Math.ceil(PAGE_UNFLUSHED_ROWS)] ?? end;
}

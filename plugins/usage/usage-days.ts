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
import { type HourlyUsage, isHourExpired } from "./logic/ledger.ts";
import { USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import type { HourChecksums, UsageQuery, UsageResultRow } from "./logic/usage-query.ts";
import { addToChecksums, UsageChecksums } from "./usage-checksums.ts";
import { UsageMonths } from "./usage-months.ts";
import { type ClientUsageSum, keepTopClients, mergeSums, ResultTooLargeError } from "./usage-sums.ts";
import { getPeriodStart } from "./utc-periods.ts";

const HOURS_PER_DAY = 24;
/** A client counts as known if it was active within this many days, today included. */
const KNOWN_DAYS = 8;
/** The maximum number of clients read for a single period, in order to find the top clients of a month. */
const SCANNED_CLIENTS_MAX = 3 * USAGE_RESULT_ROWS_MAX;

/** Adds one hour of a client's usage to its day. Parameters: day, key, label, admitted, denied, hour. */
const UPSERT_HOUR = `INSERT INTO usage VALUES (?1, ?2, ?3, ?4, ?5, json_object(?6, json_array(?4, ?5))) ON CONFLICT DO UPDATE SET label = COALESCE(?3, label), admitted = admitted + ?4, denied = denied + ?5, hours = json_set(hours, '$."' || ?6 || '"', json_array(COALESCE(hours -> ?6 ->> 0, 0) + ?4, COALESCE(hours -> ?6 ->> 1, 0) + ?5))`;

/** Adds allowed cost to a client's day. Parameters: day, key, label, admitted, all hours. */
const UPSERT_DAY =
  "INSERT INTO usage VALUES (?1, ?2, ?3, ?4, 0, ?5) ON CONFLICT DO UPDATE SET label = COALESCE(?3, label), admitted = admitted + ?4, hours = ?5";

type Row = Record<string, unknown>;
type HourlySum = readonly [hour: number, sum: ClientUsageSum];

export class UsageDays {
  readonly #database: Database;
  readonly #months: UsageMonths;
  readonly #checksums: UsageChecksums;
  /** The first day that is not part of its month's sums. */
  #firstUnsummedDay: number;
  #size: { readonly day: number; readonly clients: number } | undefined;

  /** @param firstUnsummedDay the last result of `compact`, or 0 if there is none */
  constructor(database: Database, firstUnsummedDay: number) {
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
    if (this.#size?.day !== day) {
      const [row] = this.#database.exec("SELECT COUNT(*) AS clients FROM usage WHERE day = ?", day);
      this.#size = { day, clients: Number(row?.clients) };
    }
    return this.#size.clients;
  }

  /** The given clients that were active on this day or in the week before. */
  findKnownClients(day: number, keys: readonly string[]): ReadonlySet<string> {
    const days = listLastDays(day, KNOWN_DAYS);
    const query = `SELECT value FROM json_each(?) AS asked WHERE EXISTS (SELECT 1 FROM usage WHERE day IN (${days}) AND key = asked.value)`;
    const rows = [...this.#database.exec(query, JSON.stringify(keys))];
    return new Set(rows.map(({ value }) => String(value)));
  }

  add(usage: Iterable<HourlyUsage>): void {
    this.#size = undefined;
    for (const { hour, key, label = null, admitted, denied } of usage) {
      this.#database.exec(
        UPSERT_HOUR,
        Math.floor(hour / HOURS_PER_DAY),
        key,
        label,
        admitted,
        denied,
        String(hour % HOURS_PER_DAY),
      );
    }
  }

  /**
   * Adds one client's allowed cost by hour, with one write for each day. Unlike `add`, it also takes days that are
   * already part of their month's sums.
   */
  addForClient(key: string, label: string | null, costs: ReadonlyMap<number, number>): void {
    const toDay = (hour: number): number => Math.floor(hour / HOURS_PER_DAY);
    for (const day of new Set(Array.from(costs.keys(), toDay))) {
      const [row] = this.#database.exec("SELECT hours FROM usage WHERE day = ? AND key = ?", day, key);
      if (row === undefined && this.#size?.day === day) {
        this.#size = { day, clients: this.#size.clients + 1 };
      }
      const hours: Record<number, readonly [number, number]> = JSON.parse(String(row?.hours ?? "{}"));
      let total = 0;
      for (const [hour, cost] of costs) {
        if (toDay(hour) !== day) {
          continue;
        }
        const [admitted, denied] = hours[hour % HOURS_PER_DAY] ?? [0, 0];
        // A correction must not take more than there is, for example after an erasure.
        const added = Math.max(cost, -admitted);
        hours[hour % HOURS_PER_DAY] = [admitted + added, denied];
        total += added;
      }
      this.#database.exec(UPSERT_DAY, day, key, label, total, JSON.stringify(hours));
      if (day >= this.#firstUnsummedDay) {
        continue;
      }
      this.#checksums.delete(day);
      this.#months.add(getPeriodStart(day * HOURS_PER_DAY, "month"), [[key, total, 0, label]]);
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
      this.#months.add(
        getPeriodStart(Number(day) * HOURS_PER_DAY, "month"),
        this.#readDay(Number(day), undefined),
      );
    }
    this.#firstUnsummedDay = Math.max(this.#firstUnsummedDay, firstOpenDay);
    return this.#firstUnsummedDay;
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
      size += merged.length - before.length;
      periods.set(period, merged);
      if (size > (periods.size > 1 ? USAGE_RESULT_ROWS_MAX : SCANNED_CLIENTS_MAX)) {
        throw new ResultTooLargeError();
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
        add(getPeriodStart(at, by), this.#readDay(day, key));
      } else {
        for (const [hour, sums] of groupByHour(this.#readHours(day, key, at, end, by))) {
          add(getPeriodStart(hour, by), sums);
        }
      }
      at = end;
    }
    const matchesQuery = (used: HourlyUsage): boolean =>
      used.hour >= from && used.hour < to && (key === undefined || key === used.key);
    const sorted = [...unflushed].filter(matchesQuery).sort((a, b) => (a.key < b.key ? -1 : 1));
    for (const [hour, sums] of groupByHour(sorted.map((used) => [used.hour, toSum(used)]))) {
      add(getPeriodStart(hour, by), sums);
    }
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

  /**
   * Returns a day's sums, sorted by key. Reads one row more than the limit, so that `read` can detect an
   * overflow.
   */
  #readDay(day: number, key: string | undefined): readonly ClientUsageSum[] {
    const select = "SELECT key, label, admitted, denied FROM usage WHERE day = ?";
    const rows =
      key === undefined
        ? this.#database.exec(`${select} ORDER BY key LIMIT ${USAGE_RESULT_ROWS_MAX + 1}`, day)
        : this.#database.exec(`${select} AND key = ?`, day, key);
    return Array.from(rows, parseSum);
  }

  /**
   * Returns the usage between two hours of one day. It is split by hour if `by` is "hour", and otherwise
   * totalled under the first hour.
   */
  #readHours(
    day: number,
    key: string | undefined,
    from: number,
    to: number,
    by: UsageQuery["by"],
  ): readonly HourlySum[] {
    const isHourly = by === "hour";
    const rows = this.#database.exec(
      `SELECT usage.key, label, ${isHourly ? "hour.key" : from % HOURS_PER_DAY} AS hour, SUM(hour.value ->> 0) AS admitted, SUM(hour.value ->> 1) AS denied FROM usage, json_each(hours) AS hour WHERE day = ? AND hour.key + 0 >= ? AND hour.key + 0 < ?${key === undefined ? "" : " AND usage.key = ?"} GROUP BY usage.key${isHourly ? ", hour.key" : ""} ORDER BY usage.key LIMIT ${USAGE_RESULT_ROWS_MAX + 1}`,
      ...[day, from - day * HOURS_PER_DAY, to - day * HOURS_PER_DAY],
      ...(key === undefined ? [] : [key]),
    );
    return Array.from(rows, (row) => [day * HOURS_PER_DAY + Number(row.hour), parseSum(row)]);
  }
}

const toSum = ({ key, admitted, denied, label }: HourlyUsage): ClientUsageSum => [
  key,
  admitted,
  denied,
  label ?? null,
];

function groupByHour(hourlySums: readonly HourlySum[]): ReadonlyMap<number, readonly ClientUsageSum[]> {
  const hours = new Map<number, ClientUsageSum[]>();
  for (const [hour, sum] of hourlySums) {
    const sums = hours.get(hour);
    if (sums === undefined) {
      hours.set(hour, [sum]);
    } else {
      sums.push(sum);
    }
  }
  return hours;
}

const parseSum = (row: Row): ClientUsageSum => [
  String(row.key),
  Number(row.admitted),
  Number(row.denied),
  parseLabel(row),
];

const parseLabel = ({ label }: Row): string | null => (label === null ? null : String(label));

/** The first hour of the next month. */
function getNextMonthStart(hour: number): number {
  const at = new Date(hour * 3_600_000);
  return Date.UTC(at.getUTCFullYear(), at.getUTCMonth() + 1) / 3_600_000;
}

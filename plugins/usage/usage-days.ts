/**
 * A collector's table of usage, with a row for each client and day that contains its hours. Completed days
 * are also added up by month.
 */

import { buildEraseDays, listLastDays, RETENTION_DAYS } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { HOURS_PER_DAY, type Hours, selectClient, toDay } from "./day-rows.ts";
import { DaySummation, type SummationProgress } from "./day-summation.ts";
import type { BookedUsage } from "./logic/book.ts";
import type { HourlyUsage } from "./logic/ledger.ts";
import { OTHERS } from "./logic/others.ts";
import { combineSplits, hasFigures, NO_SPLIT, type Split } from "./logic/split.ts";
import { UsageChecksums } from "./usage-checksums.ts";
import { UsageMonths } from "./usage-months.ts";
import { getPeriodStart } from "./utc-periods.ts";

/** A client counts as known if it was active within this many days, today included. */
const KNOWN_DAYS = 8;

/**
 * Adds one hour's usage of several clients to their days. Parameters: day, hour, and a JSON array of
 * [key, label, [admitted, denied, the empty split or null]].
 */
const UPSERT_HOUR = `INSERT INTO usage SELECT ?1, value ->> 0, value ->> 1, value ->> '$[2][0]', value ->> '$[2][1]', '{"' || ?2 || '":' || (value -> 2) || '}' FROM json_each(?3) WHERE TRUE ON CONFLICT DO UPDATE SET label = COALESCE(excluded.label, label), admitted = admitted + excluded.admitted, denied = denied + excluded.denied, hours = IIF(INSTR(hours, '"' || ?2 || '"') = 0, json_patch(hours, excluded.hours), json_set(hours, '$."' || ?2 || '"', json_array((hours -> ?2 ->> 0) + excluded.admitted, (hours -> ?2 ->> 1) + excluded.denied, json(IIF(excluded.hours -> ?2 ->> 2 IS NULL, NULL, hours -> ?2 -> 2))))) RETURNING key, admitted + denied + 0.0 AS total`;

/** The number of clients in one `UPSERT_HOUR`. A statement for each client would take several times as long. */
const CLIENTS_PER_UPSERT = 1_000;

/** Adds allowed cost to a client's day. Parameters: day, key, label, admitted, all hours. */
const UPSERT_DAY =
  "INSERT INTO usage VALUES (?1, ?2, ?3, ?4, 0, ?5) ON CONFLICT DO UPDATE SET label = COALESCE(?3, label), admitted = admitted + ?4, hours = ?5";

export interface DaysOptions {
  readonly firstUnsummedDay: number;
  readonly progress: SummationProgress | undefined;
  readonly stepRows: number;
  readonly onOverflow: ((day: number) => void) | undefined;
}

export class UsageDays {
  readonly months: UsageMonths;
  readonly checksums: UsageChecksums;
  readonly summation: DaySummation;
  /** The first day that is not part of its month's sums. */
  firstUnsummedDay: number;
  readonly #database: Database;
  /** The results of `countClients`, by day. Counting reads all rows of a day. */
  readonly #sizes = new Map<number, number>();
  readonly #onOverflow: ((day: number) => void) | undefined;

  constructor(database: Database, { firstUnsummedDay, progress, stepRows, onOverflow }: DaysOptions) {
    this.#onOverflow = onOverflow;
    this.#database = database;
    this.firstUnsummedDay = firstUnsummedDay;
    database.exec(
      "CREATE TABLE IF NOT EXISTS usage (day INTEGER, key TEXT, label TEXT, admitted INTEGER, denied INTEGER, hours TEXT, PRIMARY KEY (day, key)) WITHOUT ROWID",
    );
    this.months = new UsageMonths(database);
    this.checksums = new UsageChecksums(database, stepRows);
    this.summation = new DaySummation(database, this.months, this.checksums, stepRows, progress);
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

  /** Returns those of the clients that were active on this day or in the week before. */
  listKnown(day: number, keys: readonly string[]): ReadonlySet<string> {
    const query = `SELECT value FROM json_each(?) WHERE EXISTS (SELECT 1 FROM usage WHERE day IN (${listLastDays(day, KNOWN_DAYS)}) AND usage.key = value)`;
    return new Set(
      Array.from(this.#database.exec(query, JSON.stringify(keys)), ({ value }) => String(value)),
    );
  }

  /** @param usage has at most one entry for each client and hour */
  add(usage: Iterable<HourlyUsage>): void {
    for (const [hour, group] of Map.groupBy(usage, (each) => each.hour)) {
      this.summation.discard(toDay(hour));
      group.sort((a, b) => (a.key < b.key ? -1 : 1));
      for (let first = 0; first < group.length; first += CLIENTS_PER_UPSERT) {
        this.#addHour(hour, group.slice(first, first + CLIENTS_PER_UPSERT));
      }
    }
  }

  #addHour(hour: number, usage: readonly HourlyUsage[]): void {
    const day = toDay(hour);
    const added = new Map(usage.map(({ key, admitted, denied }) => [key, admitted + denied]));
    const values = usage.map(({ key, label, admitted, denied, split }) => [
      key,
      label,
      [admitted, denied, split && NO_SPLIT],
    ]);

    const rows = this.#database.exec(UPSERT_HOUR, day, String(hour % HOURS_PER_DAY), JSON.stringify(values));
    for (const { key, total } of [...rows]) {
      // Only a new row has just this usage.
      if (added.get(String(key)) === total) {
        this.#countNewRow(day, String(key));
      }
    }
  }

  /**
   * Adds one client's allowed cost by hour, with one write for each day. Unlike `add`, it also takes days that are
   * already part of their month's sums.
   */
  addForClient(key: string, label: string | null, costs: ReadonlyMap<number, BookedUsage>): void {
    for (const day of new Set(Array.from(costs.keys(), toDay))) {
      const [row] = selectClient(this.#database, day, key);
      if (row === undefined) {
        this.#countNewRow(day, key);
      }
      const hours: Hours = { ...row?.hours };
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

      this.summation.discard(day);
      if (day >= this.firstUnsummedDay) {
        continue;
      }
      this.checksums.update(day, key, row?.hours ?? {}, hours);
      // A late refund only marks the day of its charge, which changes no figure of the month.
      if (total !== 0 || hasFigures(totalSplit)) {
        this.months.addClient(getPeriodStart(day * HOURS_PER_DAY, "month"), [
          key,
          total,
          0,
          label,
          totalSplit,
        ]);
      }
    }
  }

  /** Returns the days that were deleted. */
  deleteClient(key: string, hour: number): readonly number[] {
    this.months.deleteClient(key);
    const query = `${buildEraseDays(toDay(hour), RETENTION_DAYS + 1)}, hours`;
    const deleted = [...this.#database.exec(query, key)];

    for (const { day, hours } of deleted) {
      this.summation.discard(Number(day));
      this.checksums.update(Number(day), key, JSON.parse(String(hours)), {});
    }
    return deleted.map(({ day }) => Number(day));
  }
}

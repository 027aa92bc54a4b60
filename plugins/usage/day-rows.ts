/** The rows of a collector's table `usage`. Each has one client's usage on one day, by the hour. */

import type { Database } from "./database.ts";
import type { HourlyUsage } from "./logic/ledger.ts";
import { combineSplits, NO_SPLIT, type Split } from "./logic/split.ts";
import type { KeyRange } from "./logic/usage-query.ts";
import type { ClientUsageSum } from "./usage-sums.ts";

export const HOURS_PER_DAY = 24;

export const toDay = (hour: number): number => Math.floor(hour / HOURS_PER_DAY);

export type HourUsage = readonly [admitted: number, denied: number, split?: Split | undefined];

/** The column `hours`, by the hour of the day. */
export type Hours = Record<number, HourUsage>;

export interface DayRow {
  readonly key: string;
  readonly label: string | null;
  readonly hours: Hours;
}

/** The usage of all clients on one day. */
export type DayTotals = readonly [admitted: number, denied: number];

const SELECT_DAY = "SELECT key, label, hours FROM usage WHERE day = ?";

const parseRow = ({ key, label, hours }: Record<string, unknown>): DayRow =>
  ({ key, label, hours: JSON.parse(String(hours)) }) as DayRow;

/** Returns the first rows of a day that are in a range, sorted by key. */
export function selectRows(
  database: Database,
  day: number,
  { after, through }: KeyRange,
  max: number,
): readonly DayRow[] {
  const query = `${SELECT_DAY} AND key > ? AND key <= ? ORDER BY key LIMIT ?`;
  return Array.from(database.exec(query, day, after, through, max), parseRow);
}

export const selectClient = (database: Database, day: number, key: string): readonly DayRow[] =>
  Array.from(database.exec(`${SELECT_DAY} AND key = ?`, day, key), parseRow);

/** Returns the rows of some clients, sorted by key. */
export function selectClients(database: Database, day: number, keys: readonly string[]): readonly DayRow[] {
  const query = `${SELECT_DAY} AND key IN (SELECT value FROM json_each(?)) ORDER BY key`;
  return Array.from(database.exec(query, day, JSON.stringify(keys)), parseRow);
}

/** Reads all rows of a day, but SQLite adds up a million of them in about 0.4 s. */
export function selectTotals(database: Database, day: number): DayTotals {
  const query = "SELECT TOTAL(admitted) AS admitted, TOTAL(denied) AS denied FROM usage WHERE day = ?";
  const [row] = database.exec(query, day);
  return [Number(row?.admitted), Number(row?.denied)];
}

/** Converts usage of one day that is not in the table yet. The rows are sorted by key. */
export function toDayRows(unflushed: readonly Readonly<HourlyUsage>[]): readonly DayRow[] {
  const rows = new Map<string, DayRow>();
  for (const { key, label, hour, admitted, denied, split } of unflushed) {
    const known = rows.get(key);
    const hours = known?.hours ?? {};
    hours[hour % HOURS_PER_DAY] = [admitted, denied, split];
    rows.set(key, { key, label: label ?? known?.label ?? null, hours });
  }

  return [...rows.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Adds up the hours of a row. */
export function sumRow({ key, label, hours }: DayRow): ClientUsageSum {
  let [admitted, denied] = [0, 0];
  let split: Split | undefined = NO_SPLIT;
  // This loop is several times faster than `Object.values`, which is slow for numeric keys.
  for (let hour = 0; hour < HOURS_PER_DAY; hour += 1) {
    const usage = hours[hour];
    if (usage === undefined) {
      continue;
    }
    admitted += usage[0];
    denied += usage[1];
    split = usage[2]?.length === 0 ? split : combineSplits(split, usage[2]);
  }

  return [key, admitted, denied, label, split];
}

/**
 * Monthly sums of all clients. Reading a few long rows is much faster than reading 30 daily rows for each
 * client.
 */
import { DELETE_EXPIRED, ERASE_CLIENT } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { HOURS_PER_DAY } from "./day-rows.ts";
import { type ClientUsageSum, keepTopClients, mergeSums } from "./usage-sums.ts";

/**
 * The number of clients in one row. Together with their display labels, they fit within the platform's row
 * limit.
 */
const CLIENTS_PER_ROW = 2_000;

/** Late clients can extend a row to this length. The whole month is then divided again. */
const CLIENTS_PER_ROW_MAX = 2_100;

/**
 * A day's draft is stored like a month, under an hour at which no month begins. Every release therefore erases its
 * clients and lets it expire, but reads it in no report.
 */
const getDraftId = (day: number): number => day * HOURS_PER_DAY + 1;

export class UsageMonths {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
    database.exec(
      "CREATE TABLE IF NOT EXISTS usage_months (month INTEGER, part INTEGER, sums TEXT, PRIMARY KEY (month, part)) WITHOUT ROWID",
    );
  }

  /** Returns a month's sums, sorted by key, or `undefined` if the month has no usage. */
  read(month: number): readonly ClientUsageSum[] | undefined {
    const rows = this.#database.exec("SELECT sums FROM usage_months WHERE month = ? ORDER BY part", month);
    const parts = Array.from(
      rows,
      ({ sums }) => JSON.parse(String(sums)) as readonly ClientUsageSum[] | null,
    );
    const validParts = parts.filter((part) => part !== null);
    return validParts.length === 0 ? undefined : validParts.flat();
  }

  /** Earlier releases stored `null` for months with more clients than one query result can hold. */
  #isMarkedTooLarge(month: number): boolean {
    const rows = this.#database.exec("SELECT 1 FROM usage_months WHERE month = ? AND sums = 'null'", month);
    return [...rows].length > 0;
  }

  /** Adds a day to its month. Returns the number of sums that the month then has. */
  add(month: number, day: readonly ClientUsageSum[]): number {
    if (this.#isMarkedTooLarge(month)) {
      return 0;
    }

    const before = this.read(month) ?? [];
    const sums = keepTopClients(mergeSums(before, day), new Set(before.map(([key]) => key)));
    this.#delete(month);
    this.#insert(month, 0, sums);
    return sums.length;
  }

  /** Adds one client's late usage. It usually rewrites only one row. */
  addClient(month: number, sum: ClientUsageSum): void {
    const query =
      "SELECT part, sums FROM usage_months WHERE month = ? AND sums ->> '$[0][0]' <= ? ORDER BY part DESC LIMIT 1";
    const [row] = this.#database.exec(query, month, sum[0]);
    const sums = row && mergeSums(JSON.parse(String(row.sums)), [sum]);
    if (sums === undefined || sums.length > CLIENTS_PER_ROW_MAX) {
      this.add(month, [sum]);
      return;
    }

    const update = "UPDATE usage_months SET sums = ? WHERE month = ? AND part = ?";
    this.#database.exec(update, JSON.stringify(sums), month, Number(row?.part));
  }

  /** @param position is at least the number of sums in the draft */
  addToDraft(day: number, position: number, sums: readonly ClientUsageSum[]): void {
    this.#insert(getDraftId(day), position, sums);
  }

  readDraft(day: number): readonly ClientUsageSum[] {
    return this.read(getDraftId(day)) ?? [];
  }

  deleteDraft(day: number): void {
    this.#delete(getDraftId(day));
  }

  #insert(month: number, firstPart: number, sums: readonly ClientUsageSum[]): void {
    for (let part = 0; part * CLIENTS_PER_ROW < sums.length; part += 1) {
      const text = JSON.stringify(sums.slice(part * CLIENTS_PER_ROW, (part + 1) * CLIENTS_PER_ROW));
      this.#database.exec("INSERT INTO usage_months VALUES (?, ?, ?)", month, firstPart + part, text);
    }
  }

  #delete(month: number): void {
    this.#database.exec("DELETE FROM usage_months WHERE month = ?", month);
  }

  deleteClient(key: string): void {
    this.#database.exec(ERASE_CLIENT.usage_months, key);
  }

  /** Deletes the months before this one. */
  deleteBefore(month: number): void {
    this.#database.exec(DELETE_EXPIRED.usage_months, month);
  }
}

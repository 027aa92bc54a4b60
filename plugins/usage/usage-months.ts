/**
 * Monthly sums of all clients. Reading a few long rows is much faster than reading 30 daily rows for each
 * client.
 */
import { DELETE_EXPIRED, ERASE_CLIENT } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { type ClientUsageSum, keepTopClients, mergeSums } from "./usage-sums.ts";

/**
 * The number of clients in one row. Together with their display labels, they fit within the platform's row
 * limit.
 */
const CLIENTS_PER_ROW = 2_000;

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

  /** Adds a day to its month. */
  add(month: number, day: readonly ClientUsageSum[]): void {
    if (this.#isMarkedTooLarge(month)) {
      return;
    }
    const before = this.read(month) ?? [];
    const sums = keepTopClients(mergeSums(before, day), new Set(before.map(([key]) => key)));
    const parts = Array.from({ length: Math.ceil(sums.length / CLIENTS_PER_ROW) }, (_, part) =>
      sums.slice(part * CLIENTS_PER_ROW, (part + 1) * CLIENTS_PER_ROW),
    );
    this.#write(month, parts);
  }

  #write(month: number, parts: readonly (readonly ClientUsageSum[])[]): void {
    this.#database.exec("DELETE FROM usage_months WHERE month = ?", month);
    for (const [part, sums] of parts.entries()) {
      this.#database.exec("INSERT INTO usage_months VALUES (?, ?, ?)", month, part, JSON.stringify(sums));
    }
  }

  deleteClient(key: string): void {
    this.#database.exec(ERASE_CLIENT.usage_months, key);
  }

  /** Deletes the months before this one. */
  deleteBefore(month: number): void {
    this.#database.exec(DELETE_EXPIRED.usage_months, month);
  }
}

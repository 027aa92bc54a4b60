/**
 * A collector's table of the results that `limiter.usage` has reported as final. A result is never changed.
 *
 * The split of a result is a second row, with a negative `end`.
 */

import { ERASE_CLIENT } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import type { FinalUsage } from "./logic/usage-query.ts";

export class FinalUsageTable {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
    database.exec(
      'CREATE TABLE IF NOT EXISTS usage_final (key TEXT, "end" INTEGER, start INTEGER, allowed INTEGER, rejected INTEGER, carried INTEGER, PRIMARY KEY (key, "end", start)) WITHOUT ROWID',
    );
  }

  /** Lists a client's results for the ranges that end at one of these times. */
  list(keys: readonly string[], ends: readonly number[]): readonly FinalUsage[] {
    const query =
      'SELECT start, "end", allowed, rejected, carried FROM usage_final WHERE key = ? AND "end" = ?';
    const select = (key: string, end: number) =>
      [...this.#database.exec(query, key, end)] as unknown as readonly FinalUsage[];
    const addSplit = (key: string, result: FinalUsage): FinalUsage => {
      const row = select(key, -result.end).find(({ start }) => start === result.start);
      return row ? { ...result, split: [row.allowed, row.rejected, row.carried] } : result;
    };
    return keys.flatMap((key) =>
      ends.flatMap((end) => select(key, end)).map((result) => addSplit(key, result)),
    );
  }

  /** Stores the result under the first key. Does nothing if the range already has a result under any of them. */
  add(keys: readonly string[], { start, end, allowed, rejected, carried, split }: FinalUsage): void {
    if (this.list(keys, [end]).some((result) => result.start === start)) {
      return;
    }

    const query = "INSERT INTO usage_final VALUES (?, ?, ?, ?, ?, ?)";
    this.#database.exec(query, keys[0] as string, end, start, allowed, rejected, carried);
    if (split) {
      const [refunded = 0, prepaid = 0, overage = 0] = split;
      this.#database.exec(query, keys[0] as string, -end, start, refunded, prepaid, overage);
    }
  }

  deleteClient(key: string): void {
    this.#database.exec(ERASE_CLIENT.usage_final, key);
  }
}

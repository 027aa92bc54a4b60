/** A collector's table of the owners that hold usage (`logic/book.ts`), with the last snapshot of each. */

import { ERASE_CLIENT } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { type BookedUsage, subtractEntries } from "./logic/book.ts";
import { getKeyRange, type HeldUsage, type HeldUsageEntry, type UsageQuery } from "./logic/usage-query.ts";

export type Holder = Pick<HeldUsage, "key" | "owner" | "account" | "version">;

export class UsageHolders {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
    database.exec(
      "CREATE TABLE IF NOT EXISTS usage_holders (key TEXT, account TEXT, owner TEXT, version INTEGER, at INTEGER, entries TEXT, PRIMARY KEY (key, account)) WITHOUT ROWID",
    );
  }

  /**
   * Counts the owners of a query's clients whose last snapshot was taken before a time, and lists the oldest `max` of them.
   */
  listBefore(time: number, query: UsageQuery, max: number): [count: number, oldest: readonly Holder[]] {
    const { key } = query;
    const { after, through } = getKeyRange(query);
    const select = (columns: string, order = "") => [
      ...this.#database.exec(
        `SELECT ${columns} FROM usage_holders WHERE at < ? AND ${key === undefined ? "key > ? AND key <= ?" : "key = ?"} ${order}`,
        ...(key === undefined ? [time, after, through] : [time, key]),
      ),
    ];
    const oldest = select("key, account, owner, version", `ORDER BY at LIMIT ${max}`);
    const count = oldest.length < max ? oldest.length : Number(select("COUNT(*) AS count")[0]?.count);
    return [count, oldest as unknown as readonly Holder[]];
  }

  /** Returns the version of an owner's last snapshot, or `undefined` if the owner holds nothing. */
  getVersion(holder: Holder): number | undefined {
    return this.#read(holder)?.version as number | undefined;
  }

  #read({ key, account }: Holder): Record<string, unknown> | undefined {
    const query = "SELECT version, entries FROM usage_holders WHERE key = ? AND account = ?";
    return [...this.#database.exec(query, key, account)][0];
  }

  /** Stores a snapshot unless it is outdated. Returns the new usage by hour, which the caller must count. */
  store(snapshot: HeldUsage): ReadonlyMap<number, BookedUsage> {
    const { key, account, owner, version, at, entries } = snapshot;
    const previous = this.#read(snapshot);
    if (Number(previous?.version) > version) {
      return new Map();
    }
    const earlier: readonly HeldUsageEntry[] = JSON.parse(String(previous?.entries ?? "[]"));
    // Snapshots of one version differ only in the entries that the owner has dropped, and they can arrive in any order.
    const isRepeat = previous?.version === version;
    if (!snapshot.isOpen) {
      this.delete(snapshot);
    } else {
      this.#database.exec(
        "INSERT OR REPLACE INTO usage_holders VALUES (?, ?, ?, ?, ?, ?)",
        ...[key, account, owner, version, at, JSON.stringify(isRepeat ? earlier : entries)],
      );
    }
    return subtractEntries(isRepeat ? [] : entries, earlier);
  }

  delete({ key, account }: Holder): void {
    this.#database.exec("DELETE FROM usage_holders WHERE key = ? AND account = ?", key, account);
  }

  deleteClient(key: string): void {
    this.#database.exec(ERASE_CLIENT.usage_holders, key);
  }
}

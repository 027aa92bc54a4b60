/** Deletes the expired rows of a collector's tables that are sorted by key, and must therefore be read whole. */

import { DELETE_EXPIRED } from "../../coordinator/plugin-data/usage-tables.ts";
import type { Database } from "./database.ts";
import { ALL_KEYS } from "./logic/usage-query.ts";
import type { Steps } from "./steps.ts";

export const KEYED_TABLES = ["usage_holders", "usage_final"] as const;

/** @param time the first time that stays */
export function* deleteExpiredRows(database: Database, time: number, stepRows: number): Steps<void> {
  for (const table of KEYED_TABLES) {
    const selectEnd = `SELECT key FROM ${table} WHERE key > ? ORDER BY key LIMIT 1 OFFSET ?`;
    for (let after = ALL_KEYS.after; ;) {
      const [last] = database.exec(selectEnd, after, stepRows - 1);
      const through = String(last?.key ?? ALL_KEYS.through);
      database.exec(`${DELETE_EXPIRED[table]} AND key > ? AND key <= ?`, time, after, through);
      if (last === undefined) {
        break;
      }

      after = through;
      yield;
    }
  }
}

/**
 * A checksum of all clients' usage in each hour. Two collectors can have the same sum for a month although each has
 * missed other hours, so a report compares these too. Checksums add up, so the order of the usage does not matter.
 */

import type { Database } from "./database.ts";
import type { HourChecksums } from "./logic/usage-query.ts";

export function addToChecksums(
  checksums: HourChecksums,
  hour: number,
  key: string,
  admitted: number,
  denied: number,
): void {
  // The weight is the key's FNV-1a hash. It is made odd, so that it cancels no difference.
  let weight = 0x811c9dc5;
  for (let index = 0; index < key.length; index += 1) {
    weight = Math.imul(weight ^ key.charCodeAt(index), 0x01000193);
  }
  const usage = (admitted | 0) + Math.imul(denied, 0x9e3779b1);
  checksums[hour] = ((checksums[hour] ?? 0) + Math.imul(2 * weight + 1, usage)) | 0;
}

/** Stores the checksums of completed days, so that a report on a month need not read each client's days. */
export class UsageChecksums {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
    database.exec("CREATE TABLE IF NOT EXISTS usage_checksums (day INTEGER PRIMARY KEY, hours TEXT)");
  }

  /** Computes a day's checksums from the table `usage`. */
  compute(day: number): HourChecksums {
    const checksums: HourChecksums = {};
    for (const { key, hours } of this.#database.exec("SELECT key, hours FROM usage WHERE day = ?", day)) {
      for (const [hour, usage] of Object.entries<[number, number]>(JSON.parse(String(hours)))) {
        addToChecksums(checksums, day * 24 + Number(hour), String(key), ...usage);
      }
    }
    return checksums;
  }

  /** Returns the checksums of a completed day, and stores them if they are new. */
  load(day: number): HourChecksums {
    const [row] = this.#database.exec("SELECT hours FROM usage_checksums WHERE day = ?", day);
    if (row !== undefined) {
      return JSON.parse(String(row.hours));
    }
    const checksums = this.compute(day);
    if (Object.keys(checksums).length > 0) {
      this.#database.exec("INSERT INTO usage_checksums VALUES (?, ?)", day, JSON.stringify(checksums));
    }
    return checksums;
  }

  /** Call this when the usage of these days has changed. */
  delete(firstDay: number, lastDay: number = firstDay): void {
    this.#database.exec("DELETE FROM usage_checksums WHERE day BETWEEN ? AND ?", firstDay, lastDay);
  }
}

/**
 * A set of keys with end times, which a hub keeps across a restart or hibernation. A flood can add thousands of keys, so
 * all of them share one row, and writes have a budget.
 */
import { Budget } from "../shared/budget.ts";
import type { EpochMs } from "../shared/time.ts";
import type { Kv } from "./kv.ts";

/** The most keys in a row. Above it, the key that was extended least recently is dropped. */
export const EXPIRING_KEYS_MAX = 1_024;

/** A row is written at once this many times, and then at most once a second. */
export const WRITE_BURST = 16;

/** Each announcement gives a slightly different end, because it states a duration. */
const SAME_END_MS = 250;

export class ExpiringKeys<Key> {
  readonly #kv: Kv;
  readonly #row: string;
  readonly #ends: Map<Key, EpochMs>;
  /** The keys that were stored when the hub woke up. The feed announces all later ones. */
  readonly #restored: readonly Key[];
  readonly #writes = new Budget(WRITE_BURST, 1);
  #isChanged = false;

  constructor(kv: Kv, row: string) {
    this.#kv = kv;
    this.#row = row;
    this.#ends = (kv.get(row) as Map<Key, EpochMs> | undefined) ?? new Map();
    this.#restored = [...this.#ends.keys()];
  }

  getEnd(key: Key): EpochMs | undefined {
    return this.#ends.get(key);
  }

  /** Returns true if the key is new, or now ends later. */
  extend(key: Key, end: EpochMs): boolean {
    if (end <= (this.#ends.get(key) ?? 0) + SAME_END_MS) return false;
    this.#ends.delete(key);
    this.#ends.set(key, end);
    this.#isChanged = true;
    for (const oldest of this.#ends.keys()) {
      if (this.#ends.size <= EXPIRING_KEYS_MAX) break;
      this.#ends.delete(oldest);
    }
    return true;
  }

  delete(key: Key): void {
    if (this.#ends.delete(key)) this.#isChanged = true;
  }

  /** Writes the row if it has changed, and if the budget allows. */
  save(now: EpochMs): void {
    if (!this.#isChanged || !this.#writes.take(now)) return;
    this.#isChanged = false;
    for (const [key, end] of this.#ends) if (end <= now) this.#ends.delete(key);
    if (this.#ends.size === 0) this.#kv.delete(this.#row);
    else this.#kv.put(this.#row, this.#ends);
  }

  /** Returns the active keys that the feed may lack. */
  listRestored(now: EpochMs): readonly Key[] {
    return this.#restored.filter((key) => (this.#ends.get(key) ?? now) > now);
  }

  /** Deletes the keys that have ended. Returns true if the row still exists. */
  deleteExpired(now: EpochMs): boolean {
    this.#isChanged ||= [...this.#ends.values()].some((end) => end <= now);
    this.save(now);
    return this.#ends.size > 0 || this.#isChanged;
  }
}

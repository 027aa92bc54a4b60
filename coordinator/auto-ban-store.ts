/**
 * The tags of the clients with an automatic ban (`block_for`), which a hub keeps across a restart or hibernation.
 * Otherwise an isolate that connects afterwards would give a banned client its local allowance.
 *
 * A flood can ban thousands of clients, so all tags share one row, and writes have a budget. A tag that is lost costs
 * one local allowance in each such isolate. A tag that is out of date only adds a round trip.
 */
import { Budget } from "../shared/budget.ts";
import type { RetainedAnnouncement } from "../shared/protocol/announcements.ts";
import { getListTag } from "../shared/protocol/manual-state.ts";
import type { EpochMs } from "../shared/time.ts";
import type { Kv } from "./kv.ts";

const ROW = "auto-bans";

/** The most tags in the row, about 18 bytes each. Above it, the oldest ban is dropped. */
export const AUTO_BANS_MAX = 1_024;

/** The row is written at once this many times, and then at most once a second. */
export const AUTO_BAN_WRITE_BURST = 16;

/** Each announcement of a ban gives a slightly different end, because it states a duration. */
const SAME_BAN_MS = 250;

/** The end of each client's ban by its tag, oldest ban first. */
type BanEnds = Map<number, EpochMs>;

export class AutoBanStore {
  readonly #kv: Kv;
  readonly #ends: BanEnds;
  /** The tags that were stored when the hub woke up. The feed announces all later bans. */
  readonly #restored: readonly number[];
  readonly #writes = new Budget(AUTO_BAN_WRITE_BURST, 1);
  #isChanged = false;

  constructor(kv: Kv) {
    this.#kv = kv;
    this.#ends = (kv.get(ROW) as BanEnds | undefined) ?? new Map();
    this.#restored = [...this.#ends.keys()];
  }

  /** Updates a client's tag from its newest announcement. Returns true if that announces a new ban. */
  record({ key, penalty, bannedUntil, released }: RetainedAnnouncement, now: EpochMs): boolean {
    const tag = getListTag(key);
    const isBanned = penalty !== undefined && bannedUntil > now;
    const knownEnd = this.#ends.get(tag);
    const isNew = isBanned && (knownEnd === undefined || bannedUntil > knownEnd + SAME_BAN_MS);
    // The end of a ban is not worth a write, but the erasure of a client is. That has `released`.
    const isLifted = !isBanned && knownEnd !== undefined && (knownEnd > now || released === true);
    if (isNew || isLifted) {
      this.#ends.delete(tag);
      this.#isChanged = true;
    }
    if (isNew) this.#ends.set(tag, bannedUntil);
    for (const oldest of this.#ends.keys()) {
      if (this.#ends.size <= AUTO_BANS_MAX) break;
      this.#ends.delete(oldest);
    }
    this.save(now);
    return isNew;
  }

  /** Writes the row if it has changed, and if the budget allows. */
  save(now: EpochMs): void {
    if (!this.#isChanged || !this.#writes.take(now)) return;
    this.#isChanged = false;
    for (const [tag, end] of this.#ends) if (end <= now) this.#ends.delete(tag);
    if (this.#ends.size === 0) this.#kv.delete(ROW);
    else this.#kv.put(ROW, this.#ends);
  }

  /** Returns the tags of the active bans that the feed may lack. */
  listRestored(now: EpochMs): readonly number[] {
    return this.#restored.filter((tag) => (this.#ends.get(tag) ?? now) > now);
  }

  /** Deletes the bans that have ended. Returns true if the row still exists. */
  deleteExpired(now: EpochMs): boolean {
    this.#isChanged ||= [...this.#ends.values()].some((end) => end <= now);
    this.save(now);
    return this.#ends.size > 0 || this.#isChanged;
  }
}

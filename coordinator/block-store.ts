/**
 * Persists manual bans in a hub. An owner announces a manual ban only once, so without this store an isolate
 * that connects after a hub restart would never learn of it. Automatic bans (`block_for`) are not stored,
 * because a flood would write a row for each client.
 */
import { type Feed, FRAME_MAX } from "../shared/hub/feed.ts";
import {
  decodeAnnouncements,
  encodeAnnouncements,
  type RetainedAnnouncement,
  restoreAnnouncement,
  retainAnnouncement,
} from "../shared/protocol/announcements.ts";
import { type EpochMs, epochMs, NEVER } from "../shared/time.ts";
import type { Kv } from "./kv.ts";

const PREFIX = "blocked:";

/**
 * The maximum number of stored bans, about 0.3 KB each. Above it, the oldest ban is dropped. All bans fit in
 * the first frame, so a connecting isolate receives either all of them or none.
 */
export const BLOCKS_STORED_MAX: number = FRAME_MAX;

/** An encoded announcement (`news`) and the time at which it arrived. */
interface StoredBlock {
  readonly at: number;
  readonly news: Uint8Array;
}

export class BlockStore {
  readonly #kv: Kv;
  readonly #feed: Feed;
  /** The expiry time of each ban by row name, oldest ban first. */
  readonly #expiries = new Map<string, EpochMs>();

  /** Loads the stored bans and restores those that are still active to the feed. */
  constructor({ kv }: { readonly kv: Kv }, feed: Feed, now: EpochMs) {
    this.#kv = kv;
    this.#feed = feed;
    const rows = Array.from(kv.list<StoredBlock>({ prefix: PREFIX })).sort(([, a], [, b]) => a.at - b.at);
    for (const [name, { at, news }] of rows) {
      const decoded = decodeAnnouncements(news);
      const [announcement] = decoded.ok ? decoded.value : [];
      const cached = announcement && retainAnnouncement(announcement, epochMs(at));
      const expiresAt = cached?.bannedUntil ?? NEVER;
      this.#expiries.set(name, expiresAt);
      if (cached !== undefined && expiresAt > now) feed.restore(cached, now);
    }
    this.deleteExpired(now);
  }

  /**
   * Updates the stored bans from announcements that the feed has already received. Returns true if a ban was
   * stored, in which case the caller must schedule a cleanup.
   */
  record(announcements: readonly RetainedAnnouncement[], now: EpochMs): boolean {
    let hasStored = false;
    for (const announcement of announcements) {
      if (!this.#feed.isNewest(announcement)) continue;
      const { ruleVersion, key, bannedUntil } = announcement;
      const name = `${PREFIX}${ruleVersion}.${key}`;
      if (bannedUntil <= now) this.#delete(name);
      else if (announcement.byHand === true) {
        this.#expiries.delete(name);
        this.#expiries.set(name, bannedUntil);
        this.#kv.put(name, { at: now, news: encodeAnnouncements([restoreAnnouncement(announcement, now)]) });
        hasStored = true;
      }
    }
    if (this.#expiries.size > BLOCKS_STORED_MAX) this.deleteExpired(now);
    for (const name of this.#expiries.keys()) {
      if (this.#expiries.size <= BLOCKS_STORED_MAX) break;
      this.#delete(name);
    }
    return hasStored;
  }

  /** Deletes expired bans. Returns true if any bans remain. */
  deleteExpired(now: EpochMs): boolean {
    for (const [name, expiresAt] of this.#expiries) if (expiresAt <= now) this.#delete(name);
    return this.#expiries.size > 0;
  }

  #delete(name: string): void {
    if (this.#expiries.delete(name)) this.#kv.delete(name);
  }
}

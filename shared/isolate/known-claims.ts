/**
 * Decides whether an isolate has to treat a client as claimed. A disconnected isolate cannot know whether a claim was
 * renewed, so no claim ends there until it connects again. An outdated claim only adds a round trip.
 */
import { FOREVER } from "../forever.ts";
import { getListTag } from "../protocol/manual-state.ts";
import type { FeedFrame } from "../protocol/messages.ts";
import { after, type EpochMs, earlier, NEVER } from "../time.ts";

export class KnownClaims {
  /** The ends of the claims that the hub had stored, by list tag. A record for each would slow down a new isolate. */
  #ends = new Map<number, EpochMs>();
  /** FOREVER while the isolate receives announcements. */
  #disconnectedAt: EpochMs = FOREVER;

  get isEmpty(): boolean {
    return this.#ends.size === 0;
  }

  onFrame(claims: FeedFrame["claims"], now: EpochMs): void {
    this.#disconnectedAt = FOREVER;
    if (claims !== undefined)
      this.#ends = new Map(claims.map(([key, ms]) => [getListTag(key), after(now, ms)]));
  }

  onDisconnect(at: EpochMs): void {
    this.#disconnectedAt = earlier(this.#disconnectedAt, at);
  }

  /** True if a claim with this end may still be in force. */
  mayLast(end: EpochMs, now: EpochMs): boolean {
    return end > earlier(now, this.#disconnectedAt);
  }

  has(tag: number, now: EpochMs): boolean {
    return this.mayLast(this.#ends.get(tag) ?? NEVER, now);
  }
}

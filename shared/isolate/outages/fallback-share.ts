/**
 * An isolate's share of a client's limit while the client overloads its owner. The isolate reports the demand that the
 * owner has not seen, and the owner says which fraction of it fits (`owner/overload.ts`).
 */
import { after, between, type DurationMs, durationMs, type EpochMs, NEVER } from "../../time.ts";
import { BLOCK_TTL } from "../bans/blocks.ts";
import type { FailureCause } from "./outage.ts";

/** How fast the measured pace follows the client. A shorter time would mistake random gaps for a slower client. */
const PACE_HORIZON: DurationMs = durationMs(4_000);

export class FallbackShare {
  #allowed = 0;
  #rejected = 0;
  /** Until this time, lease requests carry the totals. */
  #reportUntil: EpochMs = NEVER;
  /** The cost that the fallback has decided, and the cost that was rejected from memory. Both decay over PACE_HORIZON. */
  #pace = 0;
  #blockedPace = 0;
  #paceAt: EpochMs = NEVER;
  /** The owner's last fraction, and the pace when it arrived. */
  #share = 1;
  #sharedPace = 0;
  #sharedUntil: EpochMs = NEVER;

  #decay(now: EpochMs): void {
    const factor = Math.exp(-Math.max(0, between(this.#paceAt, now)) / PACE_HORIZON);
    this.#pace *= factor;
    this.#blockedPace *= factor;
    this.#paceAt = now;
  }

  onNotice(share: number | undefined, now: EpochMs): void {
    this.#share = share ?? 1;
    this.#decay(now);
    this.#sharedPace = this.#pace;
    this.#sharedUntil = share === undefined ? NEVER : after(now, BLOCK_TTL);
  }

  isShared(now: EpochMs): boolean {
    return this.#sharedUntil > now;
  }

  /**
   * Returns the fraction of requests to allow. It grows if the client has slowed down since the owner's notice, or if a
   * block has already rejected a part of the demand that the share refers to.
   */
  getFraction(cost: number, now: EpochMs): number {
    if (!this.isShared(now)) {
      return 1;
    }
    this.#decay(now);
    const pace = this.#pace + cost;
    return (this.#share * Math.max(pace + this.#blockedPace, this.#sharedPace)) / pace;
  }

  /** Records a decision of the local fallback. */
  record(cost: number, isAllowed: boolean, cause: FailureCause, now: EpochMs): void {
    if (this.#reportUntil <= now) {
      this.#allowed = this.#rejected = 0;
    }
    if (isAllowed) {
      this.#allowed += cost;
    } else {
      this.#rejected += cost;
    }
    this.#decay(now);
    this.#pace += cost;
    this.#reportUntil = after(now, BLOCK_TTL);
    // The last notice holds for as long as the overload does.
    if (cause === "overloaded" && this.isShared(now)) {
      this.#sharedUntil = this.#reportUntil;
    }
  }

  /** Records a rejection from memory. Otherwise a blocked client would seem to have left. */
  recordBlocked(cost: number, now: EpochMs): void {
    this.#decay(now);
    this.#blockedPace += cost;
    this.#rejected += cost;
  }

  /** Returns the field `fallback` of a lease request. */
  getTotals(now: EpochMs): [allowed: number, rejected: number] | undefined {
    return this.#reportUntil > now ? [this.#allowed, this.#rejected] : undefined;
  }
}

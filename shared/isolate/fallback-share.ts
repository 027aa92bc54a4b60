/**
 * An isolate's share of a client's limit while the client overloads its owner. The isolate reports the demand that the
 * owner has not seen, and the owner says which fraction of it fits (`owner/overload.ts`).
 */
import { after, between, type DurationMs, durationMs, type EpochMs, NEVER } from "../time.ts";
import { BLOCK_TTL } from "./blocks.ts";
import type { FailureCause } from "./outage.ts";

/** How fast the measured pace follows the client. A shorter time would mistake random gaps for a slower client. */
const PACE_HORIZON: DurationMs = durationMs(4_000);

export class FallbackShare {
  #allowed = 0;
  #rejected = 0;
  /** Until this time, lease requests carry the totals. */
  #reportUntil: EpochMs = NEVER;
  /** The cost that the fallback has decided, decaying over PACE_HORIZON. */
  #pace = 0;
  #paceAt: EpochMs = NEVER;
  /** The owner's last fraction, and the pace when it arrived. */
  #share = 1;
  #sharedPace = 0;
  #sharedUntil: EpochMs = NEVER;

  #getPace(now: EpochMs): number {
    return this.#pace * Math.exp(-Math.max(0, between(this.#paceAt, now)) / PACE_HORIZON);
  }

  onNotice(share: number | undefined, now: EpochMs): void {
    this.#share = share ?? 1;
    this.#sharedPace = this.#getPace(now);
    this.#sharedUntil = share === undefined ? NEVER : after(now, BLOCK_TTL);
  }

  isShared(now: EpochMs): boolean {
    return this.#sharedUntil > now;
  }

  /** Returns the fraction of requests to allow. It grows if the client has slowed down since the owner's notice. */
  getFraction(cost: number, now: EpochMs): number {
    return this.isShared(now) ? this.#share * Math.max(1, this.#sharedPace / (this.#getPace(now) + cost)) : 1;
  }

  /** Records a decision of the local fallback. */
  record(cost: number, isAllowed: boolean, cause: FailureCause, now: EpochMs): void {
    if (this.#reportUntil <= now) this.#allowed = this.#rejected = 0;
    if (isAllowed) this.#allowed += cost;
    else this.#rejected += cost;
    this.#pace = this.#getPace(now) + cost;
    this.#paceAt = now;
    this.#reportUntil = after(now, BLOCK_TTL);
    // The last notice holds for as long as the overload does.
    if (cause === "overloaded" && this.isShared(now)) this.#sharedUntil = this.#reportUntil;
  }

  /** Records a rejection from memory. Otherwise a blocked client would seem to have left. */
  recordBlocked(cost: number): void {
    this.#rejected += cost;
  }

  /** Returns the field `fallback` of a lease request. */
  getTotals(now: EpochMs): [allowed: number, rejected: number] | undefined {
    return this.#reportUntil > now ? [this.#allowed, this.#rejected] : undefined;
  }
}

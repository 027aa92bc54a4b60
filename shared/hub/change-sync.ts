/**
 * Repairs a hub that missed the start or the end of a temporary rule change. While a hub has an active
 * change, it periodically exchanges its changes with one other hub, and both keep the newer ones. Without an
 * active change, this costs nothing.
 */
import { REGIONS, type Region } from "../places/region.ts";
import type { RuleChange } from "../protocol/change.ts";
import { type DurationMs, durationMs, type EpochMs } from "../time.ts";

/** A hub makes at most one exchange per period. That is about 4,300 calls a day, well within the Free plan. */
export const SYNC_PERIOD: DurationMs = durationMs(20_000);

export class ChangeSync {
  #lastPeriod = -1;

  /**
   * Returns the hub to exchange changes with now, or `undefined` if no exchange is due. The choice depends
   * only on the time, so the round robin continues even if the hub is evicted in between.
   */
  choosePeer(ownRegion: string, changes: readonly RuleChange[], now: EpochMs): Region | undefined {
    const period = Math.floor(now / SYNC_PERIOD);
    if (period === this.#lastPeriod || !changes.some(({ until }) => until > now)) {
      return undefined;
    }
    this.#lastPeriod = period;
    const peers = REGIONS.filter((region) => region !== ownRegion);
    return peers[period % peers.length];
  }
}

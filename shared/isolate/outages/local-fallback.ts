/** What `on_failure = "local"` may allow, by the isolate's own counter and by what the owner last said. */
import { getUsageExpiry } from "../../calendar.ts";
import { after, type EpochMs, earlier, epochMs } from "../../time.ts";
import { BLOCK_TTL } from "../bans/blocks.ts";
import type { ClientTable } from "../clients/client-table.ts";
import { getClientWindow, type RulePart } from "../part.ts";
import { DelayedUsage } from "./delayed-usage.ts";
import { FallbackShare } from "./fallback-share.ts";
import type { FailureCause } from "./outage.ts";

/** Steps of this size cover [0, 1) evenly, so even a few requests get nearly their exact share. */
const GOLDEN_RATIO = 0.618034;

const getCapacity = ({ limits, client }: RulePart, now: EpochMs): number =>
  (client?.lease.blocks.getOverride(now) ?? limits).capacity + (client?.lease.blocks.getTopUp(now) ?? 0);

/**
 * Returns the end of a fixed window that is no calendar period, and otherwise `undefined`. The isolate's counter
 * does not reset at that time, because the local allowance slides.
 */
function getFixedWindowEnd({ limits, client, lo }: RulePart, now: EpochMs): EpochMs | undefined {
  const { algorithm, rule } = limits;
  if (!algorithm.hasFixedWindows || rule.calendar !== undefined) {
    return undefined;
  }
  if (rule.align !== "first-request") {
    return limits.getWindowEnd(lo, now);
  }
  // Only a record shows when such a window has started.
  const knownEnd = client?.lease.usage.estimate.getResetAt(now);
  return knownEnd === undefined || knownEnd > now ? knownEnd : limits.getWindowEnd(lo, now);
}

/** Returns the part of the isolate's counter that belongs to the previous fixed window. */
function getPreviousUsage(part: RulePart, now: EpochMs): number {
  const [end, recent] = [getFixedWindowEnd(part, now), part.client?.lease.usage.recent];
  if (end === undefined || recent === undefined) {
    return 0;
  }
  return recent.used(now) - recent.used(now, epochMs(end - part.limits.rule.window));
}

/**
 * Removes the previous fixed window's usage from the table entry of a client without a record. An entry has only a few
 * timestamps, so further requests would merge that usage into the current window.
 */
function dropPreviousUsage(part: RulePart, table: ClientTable, now: EpochMs): void {
  const end = getFixedWindowEnd(part, now);
  if (end === undefined || part.used === 0) {
    return;
  }
  let previous = part.used;
  table.replay(part.slot, now, {
    spend: (cost, at) => {
      if (at >= end - part.limits.rule.window) {
        previous -= cost;
      }
    },
  });
  if (previous > 0) {
    part.used = table.refund(part.slot, previous, now) ?? part.used;
  }
}

/**
 * True if the cost would fit if no other isolate saw the client.
 * @param expired the part of the isolate's counter that no longer counts (`delayed-usage.ts`)
 */
export function fitsAlone(part: RulePart, cause: FailureCause, now: EpochMs, expired: number): boolean {
  const { cost, client, used } = part;
  // Requests that are waiting for a healthy owner have priority.
  const queued = cause === "no-room" ? (client?.sender.waiting ?? 0) : 0;
  const counted =
    client === undefined
      ? used
      : client.lease.balance.getUsedOrReserved(now) + client.lease.balance.getFallbackReserved(now);
  return queued + counted - Math.max(expired, getPreviousUsage(part, now)) + cost <= getCapacity(part, now);
}

/** True if the cost exceeds the quota that the owner last reported as remaining, plus what has become free since. */
export function exceedsKnownQuota(part: RulePart, now: EpochMs, expired = 0, queuedAt = now): boolean {
  const { cost, client } = part;
  // Concurrency slots become free at any time.
  if (client === undefined || client.rule.atOnce === true) {
    return false;
  }
  const { blocks, balance, usage, fallback, isEstimateValid } = client.lease;
  if (blocks.isBanned(now)) {
    return true;
  }
  // The share already accounts for the other isolates.
  if (fallback?.isShared(now)) {
    return false;
  }
  // An announcement can overtake the grant with which this very request has used up the quota.
  if (blocks.isExhausted(now) && !blocks.isUndeniedSince(queuedAt, now)) {
    return true;
  }
  const reserved = balance.getReserved(now) + balance.getFallbackReserved(now);
  return (
    isEstimateValid && usage.estimate.getMinUsed(now) - expired + reserved + cost > getCapacity(part, now)
  );
}

/** Returns when a rejected client may retry. That is soon if the isolate may have missed a reset of the owner's counter. */
export function getFallbackRetryAt(part: RulePart, now: EpochMs): EpochMs {
  const expiry = getFixedWindowEnd(part, now) ?? getUsageExpiry(getClientWindow(part), now);
  return exceedsKnownQuota(part, now) ? earlier(expiry, after(now, BLOCK_TTL)) : expiry;
}

export class LocalFallback {
  /** A number in [0, 1) that picks the requests within a share. */
  #draw: number;
  readonly #table: ClientTable;

  constructor(seed: number, table: ClientTable) {
    this.#table = table;
    this.#draw = (seed >>> 0) / 2 ** 32;
  }

  /**
   * Decides a part by `on_failure = "local"`. Returns true if the cost fits the quota that this isolate knows of, and
   * if it is within this isolate's share of a client that overloads its owner.
   * @param queuedAt when the request began to wait for the owner
   */
  tryAllow(part: RulePart, cause: FailureCause, now: EpochMs, queuedAt: EpochMs): boolean {
    const { client, cost } = part;
    dropPreviousUsage(part, this.#table, now);
    const expired = queuedAt < now ? 0 : (client?.lease.delayed?.getExpired(now) ?? 0);
    let fits = fitsAlone(part, cause, now, expired) && !exceedsKnownQuota(part, now, expired, queuedAt);
    // A concurrency limit has no rate to share.
    if (client === undefined || client.rule.atOnce === true) {
      return fits;
    }
    const { lease } = client;
    lease.fallback ??= new FallbackShare();
    const fraction = lease.fallback.getFraction(cost, now);
    if (fraction < 1 && lease.blocks.covers(now)) {
      this.#draw = (this.#draw + GOLDEN_RATIO) % 1;
      fits &&= this.#draw < fraction;
      lease.blocks.suspendAllowance(now);
    }
    if (fits && queuedAt < now && client.rule.calendar === undefined) {
      lease.delayed ??= new DelayedUsage(client.rule.window);
      lease.delayed.add(cost, queuedAt, now);
    }
    lease.fallback.record(cost, fits, cause, now);
    return fits;
  }
}

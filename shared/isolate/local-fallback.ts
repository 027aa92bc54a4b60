/** What `on_failure = "local"` may allow, by the isolate's own counter and by what the owner last said. */
import { getUsageExpiry } from "../calendar.ts";
import { after, type EpochMs, earlier } from "../time.ts";
import { BLOCK_TTL } from "./blocks.ts";
import type { FailureCause } from "./outage.ts";
import { getClientWindow, type RulePart } from "./part.ts";

const getCapacity = ({ limits, client }: RulePart, now: EpochMs): number =>
  (client?.lease.blocks.getOverride(now) ?? limits).capacity + (client?.lease.blocks.getTopUp(now) ?? 0);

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
  return queued + counted - expired + cost <= getCapacity(part, now);
}

/** True if the cost exceeds the quota that the owner last reported as remaining, plus what has become free since. */
export function exceedsKnownQuota(part: RulePart, now: EpochMs, expired = 0): boolean {
  const { cost, client } = part;
  // Concurrency slots become free at any time.
  if (client === undefined || client.rule.atOnce === true) return false;
  const { blocks, balance, usage, fallback, isEstimateValid } = client.lease;
  if (blocks.isBanned(now)) return true;
  // The share already accounts for the other isolates.
  if (fallback?.isShared(now)) return false;
  if (blocks.isExhausted(now)) return true;
  const reserved = balance.getReserved(now) + balance.getFallbackReserved(now);
  return (
    isEstimateValid && usage.estimate.getMinUsed(now) - expired + reserved + cost > getCapacity(part, now)
  );
}

/** Returns when a rejected client may retry. That is soon if the isolate may have missed a reset of the owner's counter. */
export function getFallbackRetryAt(part: RulePart, now: EpochMs): EpochMs {
  const expiry = getUsageExpiry(getClientWindow(part), now);
  return exceedsKnownQuota(part, now) ? earlier(expiry, after(now, BLOCK_TTL)) : expiry;
}

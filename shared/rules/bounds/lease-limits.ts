/**
 * Limits on the quota that owners lease to isolates in advance. An isolate can be evicted at any time without
 * returning its leases, which then count as spent for one window. Leases are therefore capped, and they
 * expire early in long windows.
 */
import { type DurationMs, durationMs } from "../../time.ts";

/** In longer windows, a client would lose the quota leased to an evicted isolate for too long. */
const SHORT_WINDOW_MAX: DurationMs = durationMs(120_000);

/** The lifetime of a lease in long windows. Leases are renewed while the client is active. */
const LONG_WINDOW_LEASE_TTL: DurationMs = durationMs(30_000);

/**
 * A lease that the isolate has sized by the client's pace is small, so it may last a sixteenth of the window,
 * up to this time.
 */
const PACED_LEASE_TTL_MAX: DurationMs = durationMs(1_200_000);

export const isLongWindow = (windowMs: DurationMs): boolean => windowMs > SHORT_WINDOW_MAX;

/**
 * Returns the lifetime of a lease.
 * @param uncappedMs the lifetime before the cap for long windows is applied
 * @param isPaced true if the isolate has sized the lease by the client's pace
 */
export function getLeaseTtl(windowMs: DurationMs, uncappedMs: DurationMs, isPaced = false): DurationMs {
  if (!isLongWindow(windowMs)) {
    return uncappedMs;
  }
  const pacedMs = isPaced ? Math.min(PACED_LEASE_TTL_MAX, Math.floor(windowMs / 16)) : 0;
  return durationMs(Math.min(uncappedMs, Math.max(LONG_WINDOW_LEASE_TTL, pacedMs)));
}

/**
 * Returns the maximum quota that may be leased at the same time, including leases to isolates that have been
 * evicted.
 * @param burst the size of a token bucket
 */
export const getMaxLeased = (limit: number, windowMs: DurationMs, burst: number = limit): number =>
  Math.floor(Math.min(limit, burst) / (isLongWindow(windowMs) ? 16 : 4));

/** The longest claim, unless two windows are longer. */
export const CLAIM_MAX: DurationMs = durationMs(120_000);

/** The longest time for which a queue slot reserves quota. */
export const SLOT_HOLD_MAX: DurationMs = durationMs(3_600_000);

/**
 * Limits on the quota that owners lease to isolates in advance. An isolate can be evicted at any time without
 * returning its leases, which then count as spent for one window. Leases are therefore capped, and they
 * expire quickly in long windows.
 */
import { type DurationMs, durationMs } from "../time.ts";

/** In longer windows, a client would lose the quota leased to an evicted isolate for too long. */
const SHORT_WINDOW_MAX: DurationMs = durationMs(120_000);

/** The lifetime of a lease in long windows. Leases are renewed while the client is active. */
const LONG_WINDOW_LEASE_TTL: DurationMs = durationMs(30_000);

export const isLongWindow = (windowMs: DurationMs): boolean => windowMs > SHORT_WINDOW_MAX;

/**
 * Returns the lifetime of a lease.
 * @param uncappedMs the lifetime before the cap for long windows is applied
 */
export const getLeaseTtl = (windowMs: DurationMs, uncappedMs: DurationMs): DurationMs =>
  isLongWindow(windowMs) ? durationMs(Math.min(LONG_WINDOW_LEASE_TTL, uncappedMs)) : uncappedMs;

/**
 * Returns the maximum quota that may be leased at the same time, including leases to isolates that have been
 * evicted.
 */
export const getMaxLeased = (limit: number, windowMs: DurationMs): number =>
  Math.floor(limit / (isLongWindow(windowMs) ? 16 : 4));

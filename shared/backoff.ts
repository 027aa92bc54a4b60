/** Exponential backoff for retries. */
import { type DurationMs, durationMs } from "./time.ts";

/**
 * Doubles the delay with each attempt. Jitter shortens it by up to half, so that isolates do not retry at the
 * same time.
 */
export function backoff(min: DurationMs, max: DurationMs, attempts: number, jitter: number): DurationMs {
  const delay = Math.min(max, min * 2 ** Math.min(attempts, 30));
  return durationMs(Math.ceil(delay * (0.5 + jitter / 2)));
}

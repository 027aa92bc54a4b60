/**
 * The end of a permanent ban or override, and of the window "forever". It is an ordinary time in the year 9999, so that it compares like
 * any other end, and every date library can format it.
 */
import { type EpochMs, epochMs, secondsUntil } from "./time.ts";

export const FOREVER: EpochMs = /* @__PURE__ */ epochMs(253_370_764_800_000);

/**
 * Messages carry durations, so a permanent end arrives slightly shifted. Every time after the year 8000
 * therefore counts.
 */
export const isForever = (until: number): boolean => until > 2e14;

/**
 * Returns the wait that a rejection reports, or `undefined` if waiting does not help. Every `Retry-After` header and
 * every `retryAfter` field comes from here.
 */
export const getRetrySeconds = (retryAt: EpochMs, now: EpochMs): number | undefined =>
  isForever(retryAt) ? undefined : Math.max(1, secondsUntil(retryAt, now));

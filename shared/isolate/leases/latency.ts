/**
 * Estimates the round trip to an owner, and derives from it how long requests wait for a reply. A round trip
 * is in ms, and is `undefined` before the first reply.
 */

import type { Rule } from "../../rules/rule.ts";
import { type DurationMs, durationMs } from "../../time.ts";

/**
 * The bounds of the automatic deadline. Below 260 ms, a slow write would look like an outage. Above
 * 1 s, users notice the delay. The upper bound applies while the round trip is unknown, and also caps
 * round-trip samples.
 */
export const DEADLINE_AUTO_MIN: DurationMs = durationMs(260);
export const DEADLINE_AUTO_MAX: DurationMs = durationMs(1_000);

/** The automatic deadline of a client's first call. Cloudflare may have to look up the owner's name worldwide, and create it. */
export const DEADLINE_FIRST_CONTACT: DurationMs = durationMs(2_000);

/**
 * An owner leaves memory after 10 idle seconds, and needs up to 400 ms to start again. A round trip that was
 * measured longer ago than this therefore says nothing about the next one.
 */
export const OWNER_IDLE_MIN: DurationMs = durationMs(8_000);

/**
 * The automatic deadline is 2 × the smoothed round trip plus this slack, which leaves time for a write and
 * one retry. It must exceed `REPLY_MARGIN`, so that an owner has more than one round trip to revoke leases.
 */
const DEADLINE_AUTO_SLACK: DurationMs = durationMs(160);

/** The weight of a new sample in the smoothed round trip: 1/8, as in TCP (RFC 6298). */
const ROUND_TRIP_WEIGHT: number = 1 / 8;

/**
 * An owner may delay its reply by the deadline minus one round trip, minus this margin for a write and for
 * jitter in both directions. Otherwise a healthy owner would look unreachable.
 */
const REPLY_MARGIN: DurationMs = durationMs(130);

/**
 * Returns the smoothed round trip after a reply. An owner that was given time to revoke leases (`patienceMs`)
 * may have used it, so such a reply can only lower the estimate.
 */
export function smoothRoundTrip(previous: number | undefined, elapsedMs: number, patienceMs: number): number {
  const max = patienceMs > 0 && previous !== undefined ? previous : DEADLINE_AUTO_MAX;
  const sample = Math.min(max, Math.max(0, elapsedMs));
  return previous === undefined ? sample : previous + (sample - previous) * ROUND_TRIP_WEIGHT;
}

/** Returns the time within which a running owner is expected to reply. */
export function getDeadline({ deadline }: Rule, roundTrip: number | undefined): DurationMs {
  if (deadline !== "auto") {
    return deadline;
  }
  if (roundTrip === undefined) {
    return DEADLINE_AUTO_MAX;
  }
  const estimate = Math.ceil(2 * roundTrip + DEADLINE_AUTO_SLACK);
  return durationMs(Math.min(DEADLINE_AUTO_MAX, Math.max(DEADLINE_AUTO_MIN, estimate)));
}

/**
 * Returns the part of the deadline that remains after a round trip. It is 0 for a shared owner: its lease
 * requests are batched, so one of them must not delay the others.
 */
export function getSpareMs(rule: Rule, roundTrip: number | undefined): number {
  if (roundTrip === undefined || rule.owners > 0) {
    return 0;
  }
  return Math.max(0, Math.floor(getDeadline(rule, roundTrip) - roundTrip - REPLY_MARGIN));
}

/**
 * Returns the interval for polling another context's progress, since that context cannot wake this one. It
 * takes about ten polls, and adds at most one eighth to the wait.
 */
export const getPollInterval = (waitedMs: number): DurationMs =>
  durationMs(Math.max(1, Math.floor(waitedMs / 8)));

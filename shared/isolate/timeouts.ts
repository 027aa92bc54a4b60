/** Durations that several parts of an isolate share. */
import { type DurationMs, durationMs } from "../time.ts";

/** A client that has sent no request for this long gets no new lease. */
export const ACTIVE_TIMEOUT: DurationMs = durationMs(3_000);

/**
 * Twice the longest allowed deadline of 10 s. After this time a request's context is assumed to have ended:
 * the request stops waiting, and its reservation is released. It must not exceed GRANT_TTL, on which owners rely.
 */
export const WAIT_MAX: DurationMs = durationMs(20_000);

/**
 * For this long after the owner had nothing to grant, each lease request allows it to revoke leases before it
 * replies. Otherwise the reply would be "ask again", which costs a round trip. The trade-off is that requests
 * wait `REVOKE_TIMEOUT` longer if the owner becomes unreachable during this period.
 */
export const CONTENTION_PERIOD: DurationMs = durationMs(2_000);

/** A context that oversleeps by this long is assumed to have ended, and another context takes over. */
export const WATCHER_TIMEOUT: DurationMs = durationMs(200);

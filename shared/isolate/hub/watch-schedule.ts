/**
 * Decides when an isolate connects to its hub. A connection belongs to the request that opened it, so it must
 * close before the platform ends that request's context. Shortly before then, the next request opens another
 * connection, so the isolate misses nothing.
 *
 *    open ──WATCH_MIN──▶ the next request opens another ──WATCH_OVERLAP──▶ closed
 *
 * A lost connection is reopened after a backoff. A context that must end soon holds a brief connection
 * instead, in the same way.
 *
 * An isolate without requests is disconnected, and its next request connects again.
 */

import type { FeedCursor } from "../../protocol/feed-cursor.ts";
import type { LeaseRequest } from "../../protocol/messages.ts";
import { getReconnectDelay } from "../../retry-policy.ts";
import type { DurationMs } from "../../time.ts";
import { after, between, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import type { Client } from "../clients/client.ts";

/** The age at which a connection is replaced. Opening one costs as much as any other Durable Object call. */
export const WATCH_MIN: DurationMs = durationMs(26_250);
export const WATCH_JITTER: DurationMs = durationMs(500);

/**
 * How much longer the old connection stays open. It closes before 28 s, because the platform ends `waitUntil`
 * after 30 s. An isolate with one request per second opens the next connection within this time and catches
 * up.
 */
export const WATCH_OVERLAP: DurationMs = durationMs(1_250);

/**
 * The isolate sends its final report this long after a connection becomes due for replacement. Any further
 * request would have opened the next connection by then, and the old connection is still open.
 */
export const FINAL_POLL_DELAY: DurationMs = durationMs(750);

/** The durations of one kind of connection. */
export interface WatchTiming {
  readonly minMs: DurationMs;
  readonly jitterMs: DurationMs;
  readonly overlapMs: DurationMs;
  readonly finalPollMs: DurationMs;
  /** The timeout for connecting. The first call to a Durable Object can take a few hundred ms. */
  readonly connectMs: DurationMs;
}

export const WATCH_CONNECT_MAX: DurationMs = durationMs(3_000);

export const LONG_WATCH: WatchTiming = {
  minMs: WATCH_MIN,
  jitterMs: WATCH_JITTER,
  overlapMs: WATCH_OVERLAP,
  finalPollMs: FINAL_POLL_DELAY,
  connectMs: WATCH_CONNECT_MAX,
};

/** A connection that closes after 1.1 s. That leaves time to return the leases within two seconds of the call. */
export const BRIEF_WATCH: WatchTiming = {
  minMs: durationMs(600),
  jitterMs: durationMs(0),
  overlapMs: durationMs(500),
  finalPollMs: durationMs(250),
  connectMs: durationMs(1_500),
};

/** True if the owner may have to revoke quota that the isolate holds after this lease request. */
const mayHoldLease = ({ refill, credit, spent, kept }: LeaseRequest): boolean =>
  refill || credit > spent + kept;

/**
 * An isolate that holds long leases opens the next connection up to this much earlier. It returns all leases if no
 * request comes in time, and a request every few seconds must be enough to keep them.
 */
export const WATCH_LEAD_MAX: DurationMs = durationMs(13_000);

/** The same, as a multiple of the isolate's mean time between requests. */
const LEAD_GAPS = 5;

/**
 * An isolate at a sparse hub opens its next connection early only up to this mean time between requests. Beyond it, that
 * would add about as many connections as it saves rows, and the Free plan allows equally many of both.
 */
export const SPARSE_GAP_MAX: DurationMs = durationMs(9_000);

/**
 * How long a rejection waits for the first frame, in an isolate that was not connected. A healthy hub is
 * faster.
 */
export const FIRST_FRAME_MAX: DurationMs = durationMs(500);

/** Why a connection ended: its time was up, frames were missing, or it broke. */
export type WatchEnd = "expired" | "gap" | "lost";

export class WatchSchedule {
  /** This isolate's cursor in the hub's feed. */
  readonly cursor: FeedCursor = { feed: "", number: 0 };
  /**
   * The earliest time for another connection. It is a deadline, so it works even if the context that set it
   * is gone.
   */
  #nextAt: EpochMs = NEVER;
  /** The time until which the context with the latest connection is the only subscriber. */
  #until: EpochMs = NEVER;
  #failures = 0;
  /** When the latest connection was opened, and the number of requests since. */
  #openedAt: EpochMs = NEVER;
  #requests = 0;
  /** The mean time between requests before the latest connection. */
  #gapMs = 0;
  /** True from a lease request for which `mayHoldLease` is true, until the isolate finds that it holds none. */
  holdsLease = false;

  /** Called for every request. True if another connection may be opened. */
  isDue(now: EpochMs): boolean {
    return now >= this.#nextAt;
  }

  /**
   * Called if `isDue` returns true. Returns the time until which the request's context should listen; the
   * caller adds the overlap. Returns `undefined` if another context is listening or it is too early for
   * another attempt.
   * @param jitter in [0, 1), keeps isolates from reconnecting at the same time
   */
  open(now: EpochMs, jitter: number, timing: WatchTiming = LONG_WATCH): EpochMs | undefined {
    const until = after(now, durationMs(timing.minMs + jitter * timing.jitterMs));
    // A brief connection must not replace a long one that would outlast it.
    if (now < this.#nextAt || (timing !== LONG_WATCH && until < this.#until)) {
      return undefined;
    }
    this.#gapMs = Math.max(0, between(this.#openedAt, now)) / Math.max(1, this.#requests);
    [this.#openedAt, this.#requests] = [now, 0];
    this.#until = until;
    this.#nextAt = until;
    return until;
  }

  onLeaseRequest(request: LeaseRequest): void {
    this.holdsLease ||= mayHoldLease(request);
  }

  /**
   * Clears `holdsLease` if none of the isolate's clients has a lease or is asking for one. Call it for each
   * new connection.
   */
  recheckLeases(clients: Iterable<Client>, now: EpochMs): void {
    if (!this.holdsLease) {
      return;
    }
    for (const { lease, sender } of clients) {
      if (lease.getLeased(now) > 0 || (sender.call !== undefined && mayHoldLease(sender.call.request))) {
        return;
      }
    }
    this.holdsLease = false;
  }

  /** Called for every request. */
  countRequest(): void {
    this.#requests += 1;
  }

  /**
   * Call this during a long connection if the isolate holds long leases, or if the hub has hardly any other connection.
   * A request may then open the next connection earlier.
   */
  advance(gapMaxMs: number = Infinity): void {
    const leadMs = Math.min(WATCH_LEAD_MAX, Math.floor(LEAD_GAPS * this.#gapMs));
    if (this.#nextAt === this.#until && this.#until !== NEVER && this.#gapMs <= gapMaxMs) {
      this.#nextAt = after(this.#until, durationMs(-leadMs));
    }
  }

  /**
   * Called when the latest context was cancelled or cannot make calls. The next request then opens a
   * connection.
   */
  abandon(): void {
    this.#until = NEVER;
    this.#nextAt = NEVER;
  }

  onConnected(): void {
    this.#failures = 0;
  }

  /**
   * Records the end of a connection, or a failed attempt ("lost"). Returns when the same context should
   * reconnect, or `undefined` if it should not.
   * @param until identifies the context by the time that `open` returned
   * @param jitter in [0, 1)
   */
  onEnded(reason: WatchEnd, until: EpochMs, now: EpochMs, jitter: number): EpochMs | undefined {
    // A newer connection exists, and its own context handles reconnecting.
    if (until !== this.#until) {
      return undefined;
    }
    const delayMs = reason === "lost" ? this.#nextBackoff(jitter) : durationMs(0);
    const retryAt = after(now, delayMs);
    if (reason === "expired" || retryAt === until) {
      this.#nextAt = NEVER;
    } else {
      this.#nextAt = later(until, retryAt);
    }
    return reason !== "expired" && retryAt < until ? retryAt : undefined;
  }

  #nextBackoff(jitter: number) {
    this.#failures += 1;
    return getReconnectDelay(this.#failures, jitter);
  }
}

/**
 * When an isolate connects to its hub. A connection belongs to the request that opened it, so it has to end
 * before the platform ends that request's context. Shortly before, the next request opens another connection,
 * so the isolate misses nothing.
 *
 *    open ──WATCH_MIN──▶ the next request opens another ──WATCH_OVERLAP──▶ closed
 *
 * A lost connection is opened again after a pause.
 */

import { backoff } from "../backoff.ts";
import type { DurationMs } from "../time.ts";
import { after, durationMs, type EpochMs, later, NEVER } from "../time.ts";
import type { FeedPlace } from "./feed.ts";

/** The age at which a connection is replaced. Opening one costs as much as any other call to an object. */
export const WATCH_MIN: DurationMs = durationMs(26_250);
export const WATCH_JITTER: DurationMs = durationMs(500);

/**
 * The old connection stays open this much longer and closes before 28 s, because the platform ends
 * `waitUntil` after 30 s. An isolate with a request per second opens the next one in this time and catches
 * up.
 */
export const WATCH_OVERLAP: DurationMs = durationMs(1_250);

/**
 * This long after a connection may be replaced, its isolate reports for the last time. Had there been another
 * request, it would have opened the next connection by then, and the old one is still open.
 */
export const LAST_LOOK: DurationMs = durationMs(750);

/** The longest attempt to reach a hub. The first call to an object can take a few hundred ms. */
export const WATCH_CONNECT_MAX: DurationMs = durationMs(3_000);

/** How long a denial waits for the first frame of an isolate that was not connected. A hub that is well takes less. */
export const FIRST_FRAME_MAX: DurationMs = durationMs(500);

/** Pauses between failed attempts, doubling and with a random part. */
export const WATCH_RETRY_MIN: DurationMs = durationMs(500);
export const WATCH_RETRY_MAX: DurationMs = durationMs(5_000);

/** The reason for the end of a connection: its time was over, frames were missing, or it broke. */
export type WatchEnd = "expired" | "gap" | "lost";

export class Watching {
  /** This isolate's place in the hub's feed. */
  readonly place: FeedPlace = { feed: "", number: 0 };
  /** The earliest time for another connection. It passes even if the context that set it is gone. */
  #nextAt: EpochMs = NEVER;
  /** How long the context with the latest connection listens alone. */
  #until: EpochMs = NEVER;
  #failures = 0;

  /** Called for every request. True if `open` would return a time. */
  isDue(now: EpochMs): boolean {
    return now >= this.#nextAt;
  }

  /**
   * Called if `isDue`. Returns how long the request's context should listen, plus WATCH_OVERLAP; `undefined`
   * if another context listens or it is too early for another attempt.
   * @param jitter in [0, 1), keeps isolates from reconnecting at the same time
   */
  open(now: EpochMs, jitter: number): EpochMs | undefined {
    if (now < this.#nextAt) return undefined;
    this.#until = after(now, durationMs(WATCH_MIN + jitter * WATCH_JITTER));
    this.#nextAt = this.#until;
    return this.#until;
  }

  /** The latest context was cancelled or cannot make calls, so the next request opens a connection. */
  abandon(): void {
    this.#until = NEVER;
    this.#nextAt = NEVER;
  }

  connected(): void {
    this.#failures = 0;
  }

  /**
   * Records the end of a connection, or a failed attempt ("lost"). Returns when the same context should
   * connect again; `undefined` if it should not.
   * @param until identifies the context by the time that `open` returned
   * @param jitter in [0, 1)
   */
  ended(how: WatchEnd, until: EpochMs, now: EpochMs, jitter: number): EpochMs | undefined {
    // A newer connection exists, which takes care of itself.
    if (until !== this.#until) return undefined;
    const pause = how === "lost" ? this.#pause(jitter) : durationMs(0);
    const again = after(now, pause);
    if (how === "expired" || again === until) this.#nextAt = NEVER;
    else this.#nextAt = later(until, again);
    return how !== "expired" && again < until ? again : undefined;
  }

  #pause(jitter: number) {
    const pause = backoff(WATCH_RETRY_MIN, WATCH_RETRY_MAX, this.#failures, jitter);
    this.#failures += 1;
    return pause;
  }
}

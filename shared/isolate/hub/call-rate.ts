/**
 * How often an isolate is called. That decides what a context may hold if it is not known to be an HTTP
 * request in a Worker.
 */
import { after, between, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../../time.ts";
import { BRIEF_WATCH } from "./watch-schedule.ts";

/**
 * An isolate is busy if it was called in BUSY_SECONDS different seconds within BUSY_PERIOD. Calls that are
 * far enough apart for a Durable Object to hibernate therefore do not count.
 */
const BUSY_SECONDS = 8;
const BUSY_PERIOD: DurationMs = durationMs(60_000);
const SECOND: DurationMs = durationMs(1_000);

/** A burst of this many calls, with less than BURST_GAP between them, also makes an isolate busy for BUSY_PERIOD. */
const BURST_CALLS = 16;
const BURST_GAP: DurationMs = durationMs(5_000);

export class CallRate {
  /** The first call in each of the latest BUSY_SECONDS seconds with calls, oldest first. */
  readonly #seconds: EpochMs[] = Array<EpochMs>(BUSY_SECONDS).fill(NEVER);
  #secondEndsAt: EpochMs = NEVER;
  #calledAt: EpochMs = NEVER;
  /** The first of the latest calls that came fast enough for brief connections to follow each other without a gap. */
  #runStart: EpochMs = NEVER;
  #burstCalls = 0;
  /** The last call of the latest burst. */
  #burstAt: EpochMs = NEVER;

  record(now: EpochMs): void {
    const gapMs = Math.abs(between(this.#calledAt, now));
    this.#burstCalls = gapMs < BURST_GAP ? Math.min(BURST_CALLS, this.#burstCalls + 1) : 1;
    if (this.#burstCalls === BURST_CALLS) {
      this.#burstAt = now;
    }
    if (gapMs > BRIEF_WATCH.overlapMs) {
      this.#runStart = now;
    }
    this.#calledAt = now;
    if (now < this.#secondEndsAt) {
      return;
    }
    this.#secondEndsAt = after(now, SECOND);
    this.#seconds.shift();
    this.#seconds.push(now);
  }

  isBusy(now: EpochMs): boolean {
    return between(later(this.#seconds[0] ?? NEVER, this.#burstAt), now) < BUSY_PERIOD;
  }

  /**
   * Returns the `leasableSince` of an isolate that has only brief connections. It returns its leases when a
   * run of calls ends, so a lease pays only for a client that has already come up in this run.
   */
  getLeasableSince(): EpochMs {
    return after(this.#runStart, durationMs(1));
  }
}

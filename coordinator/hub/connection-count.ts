/** The number of isolates that are connected to a hub, and the report interval that follows from it. */
import { getReportInterval } from "../../shared/hub/report-budget.ts";
import { between, type DurationMs, durationMs, type EpochMs, NEVER } from "../../shared/time.ts";

/** Listing the sockets takes linear time, so a hub does it again only once this fraction is new, or after RECOUNT_MS. */
const RECOUNT_FRACTION = 1 / 32;
const RECOUNT_MS = 5_000;

/** The hub sends connected isolates an interval that has grown by this factor. They get any other when they reconnect. */
const GROWTH_MAX = 1.25;

/** A new connection, and the one that it replaces. */
const SPARSE_CONNECTIONS = 2;

export class ConnectionCount {
  readonly #count: () => number;
  #value = 0;
  #added = 0;
  #countedAt: EpochMs = NEVER;
  /** The shortest interval that a connected isolate may have. */
  #shortestMs: DurationMs = durationMs(0);

  constructor(count: () => number) {
    this.#count = count;
  }

  get value(): number {
    return this.#value;
  }

  /**
   * True if the newest connection may soon be the only one. The hub writes its metrics when its last connection closes,
   * and that row costs as much as six connections. The isolate therefore opens its next connection early.
   */
  get isSparse(): boolean {
    return this.#value <= SPARSE_CONNECTIONS;
  }

  get reportIntervalMs(): DurationMs {
    return getReportInterval(this.#value);
  }

  /** Counts a new connection. Returns true if all isolates have to be sent the report interval. */
  add(now: EpochMs): boolean {
    this.#added += 1;
    const hasFewNew = this.#added < RECOUNT_FRACTION * this.#value;
    const isCountRecent = Math.abs(between(this.#countedAt, now)) < RECOUNT_MS;
    if (hasFewNew && isCountRecent) {
      return false;
    }

    this.#value = this.#count();
    this.#added = 0;
    this.#countedAt = now;

    const intervalMs = this.reportIntervalMs;
    const hasGrown = intervalMs > GROWTH_MAX * this.#shortestMs;
    if (hasGrown || intervalMs < this.#shortestMs) {
      this.#shortestMs = intervalMs;
    }
    return hasGrown;
  }
}

/**
 * Limits the deferred requests of one isolate. A request is deferred if it must ask its owner, but the isolate cannot
 * take another waiting request yet (`waiter-limit.ts`). It holds no record and no quota, and tries again shortly.
 *
 * A source, such as a network, may add a request while it has fewer than SOURCE_SHARE times the free slots. A client
 * that invents keys therefore leaves slots for everyone else.
 */
import { after, type DurationMs, durationMs, type EpochMs } from "../../time.ts";

/**
 * At 5 KB for each request, this is 20 MB. Together with the waiting requests, one source can have more than the 10,000
 * calls that Cloudflare allows a job.
 */
export const BACKLOG_MAX = 4_096;
const SOURCE_SHARE = 4;

/** A request gives up after this time, and still has time for a call within the 30 s of `waitUntil`. */
export const BACKLOG_WAIT_MAX: DurationMs = durationMs(15_000);

export interface BacklogSlot {
  readonly source: number;
  /** The slot expires by itself, because a request whose context has ended cannot release it. */
  readonly until: EpochMs;
}

export class Backlog {
  /** Oldest first. */
  readonly #slots = new Set<BacklogSlot>();
  readonly #countsBySource = new Map<number, number>();

  /** Returns `undefined` if the source has used up its share. */
  acquire(source: number, now: EpochMs): BacklogSlot | undefined {
    for (const slot of this.#slots) {
      if (slot.until > now) {
        break;
      }
      this.release(slot);
    }
    const count = this.#countsBySource.get(source) ?? 0;
    if (count >= SOURCE_SHARE * (BACKLOG_MAX - this.#slots.size)) {
      return undefined;
    }
    const slot = { source, until: after(now, BACKLOG_WAIT_MAX) };
    this.#slots.add(slot);
    this.#countsBySource.set(source, count + 1);
    return slot;
  }

  release(slot: BacklogSlot): void {
    if (!this.#slots.delete(slot)) {
      return;
    }
    const count = (this.#countsBySource.get(slot.source) ?? 0) - 1;
    if (count > 0) {
      this.#countsBySource.set(slot.source, count);
    } else {
      this.#countsBySource.delete(slot.source);
    }
  }
}

/**
 * Builds the reports of an isolate's counters. Each report holds everything counted so far and the next
 * sequence number, so the hub keeps only the latest and counts everything once. A report need not wait for
 * the receipt of the previous one:
 *
 *    counted ──nextReport──▶ in flight ──receipt──▶ acknowledged
 *       ▲                        │
 *       └────────markLost────────┘    its receipt may still arrive over the next connection
 *
 * `shared/isolate/hub/flush-scheduler.ts` decides when a report is sent.
 */

import type { DurationMs } from "../../../shared/time.ts";
import { between, durationMs, type EpochMs, later, NEVER } from "../../../shared/time.ts";
import { encodeReport, type IsolateStatus, type Receipt, type ReceiptReply } from "./report.ts";
import type { Tally, TallySnapshot } from "./tally.ts";

/** The reporting interval of an isolate that has at least REPORT_BUSY_REQUESTS requests to report. */
export const REPORT_INTERVAL_MIN: DurationMs = durationMs(5_000);
export const REPORT_BUSY_REQUESTS = 32;

/**
 * The reporting interval of all other isolates. Reporting a single request would cost more than the request
 * itself. The interval is longer than a context lasts, so an isolate with few requests reports once, in the
 * context's final poll.
 */
export const REPORT_INTERVAL_MAX: DurationMs = durationMs(28_000);

/**
 * A report is repeated or replaced at this interval until the hub has stored or parked it. Until then, the hub has the report
 * only in memory, and would lose it by hibernating after 10 s without a message.
 */
export const REPORT_REPEAT_INTERVAL: DurationMs = durationMs(8_000);

/** The maximum number of unacknowledged reports. After that, the last one is resent. */
export const REPORTS_UNACKED_MAX = 64;

/**
 * After this time without a report, an isolate starts a new tally, because its hub may have archived the old
 * one.
 */
export const REPORT_IDLE_MAX: DurationMs = durationMs(300_000);

interface UnackedReport {
  readonly seq: number;
  readonly frame: Uint8Array;
  readonly snapshot: TallySnapshot;
  readonly builtAt: EpochMs;
}

export class Reporter {
  readonly #tally: Tally;
  readonly #isolate: string;
  /**
   * Returns the part of a report that is not counters.
   * @param watched true if a dashboard is open, which shows the busiest clients
   * @param since the hub already has everything before this time
   */
  readonly #getStatus: (watched: boolean, now: EpochMs, since: EpochMs) => IsolateStatus;
  /**
   * Numbers the isolate's tallies. A hub archives a tally that has been idle for long, and must not count it
   * again.
   */
  #generation = 1;
  #seq = 0;
  /** Unacknowledged reports, oldest first. */
  #unacked: readonly UnackedReport[] = [];
  /** The last report, unless it may have been lost. */
  #inFlight: UnackedReport | undefined;
  /** The last report that the hub has parked. */
  #parked: UnackedReport | undefined;
  /** The part of this tally that the hub has stored. */
  #acked: TallySnapshot | undefined;
  #ackedBuiltAt: EpochMs = NEVER;
  #watchedUntil: EpochMs = NEVER;
  /** True if something that the dashboard shows has changed since the last report. */
  #isDirty = false;

  constructor(
    tally: Tally,
    isolate: string,
    getStatus: (watched: boolean, now: EpochMs, since: EpochMs) => IsolateStatus,
  ) {
    this.#tally = tally;
    this.#isolate = isolate;
    this.#getStatus = getStatus;
  }

  /** The id of the current tally, by which the hub finds its last receipt. */
  get source(): string {
    return `${this.#isolate}.${this.#generation}`;
  }

  /** Returns how long new counts may be batched, or `undefined` if there are none. */
  getInterval(now: EpochMs): DurationMs | undefined {
    const { requests, hasChanges } = this.#tally.diffSince(this.#inFlight?.snapshot ?? this.#acked);
    if (this.isWatched(now) && (hasChanges || this.#isDirty)) {
      return durationMs(0);
    }
    if (requests >= REPORT_BUSY_REQUESTS) {
      return REPORT_INTERVAL_MIN;
    }
    if (this.#inFlight !== undefined && this.#inFlight !== this.#parked) {
      return REPORT_REPEAT_INTERVAL;
    }
    return hasChanges ? REPORT_INTERVAL_MAX : undefined;
  }

  /** Returns the report to send now: the same bytes as the last one if nothing is new. */
  nextReport(now: EpochMs): Uint8Array {
    const last = this.#unacked.at(-1);
    const hasChanges =
      last === undefined ||
      this.#tally.diffSince(last.snapshot).hasChanges ||
      (this.#isDirty && this.isWatched(now));
    this.#inFlight = hasChanges && this.#unacked.length < REPORTS_UNACKED_MAX ? this.#build(now) : last;
    return (this.#inFlight as UnackedReport).frame;
  }

  #build(now: EpochMs): UnackedReport {
    const isIdle = this.#unacked.length === 0 && between(this.#ackedBuiltAt, now) > REPORT_IDLE_MAX;
    if (this.#acked !== undefined && isIdle) {
      this.#startNewTally();
    }
    this.#seq += 1;
    this.#isDirty = false;
    const since = this.#inFlight?.builtAt ?? this.#ackedBuiltAt;
    const { paidByLease, ...status } = this.#getStatus(this.isWatched(now), now, since);
    this.#tally.updateEvictions(status.replacements);
    if (paidByLease !== undefined) {
      this.#tally.drainPaidByLease(paidByLease);
    }
    const snapshot = this.#tally.snapshot();
    const reading = this.#tally.toReading(snapshot);
    const report = { source: this.source, seq: this.#seq, ...status, ...reading };
    const built = { seq: this.#seq, frame: encodeReport(report), snapshot, builtAt: now };
    this.#unacked = [...this.#unacked, built];
    return built;
  }

  /** Starts a new tally with the counts that the hub has not stored. */
  #startNewTally(): void {
    if (this.#acked !== undefined) {
      this.#tally.subtract(this.#acked);
    }
    this.#acked = undefined;
    this.#generation += 1;
    this.#seq = 0;
  }

  /**
   * Starts a new tally for another hub. Counts that were sent to the previous hub are not sent again, so that
   * none counts twice.
   */
  restart(): void {
    this.#acked = this.#unacked.at(-1)?.snapshot ?? this.#acked;
    this.#unacked = [];
    this.#inFlight = undefined;
    this.#ackedBuiltAt = NEVER;
    this.#startNewTally();
  }

  /**
   * Records that the last report may not have arrived. Its counts are treated as unsent until a receipt
   * arrives.
   */
  markLost(): void {
    this.#isDirty ||= this.#inFlight !== undefined;
    this.#inFlight = undefined;
  }

  /**
   * Handles the hub's reply, which is a receipt or an error. Returns the error if the hub could not decode
   * the report.
   */
  onReply(reply: ReceiptReply): string | undefined {
    if ("seq" in reply) {
      this.#onReceipt(reply);
      return undefined;
    }
    // The same bytes would always be refused, so a new report carries their counts.
    this.#unacked = [];
    this.#inFlight = undefined;
    return reply.error;
  }

  /** If the hub has archived this tally, the next tally starts with the counts that were not stored. */
  #onReceipt({ source, seq, putAway = false, parked }: Receipt): void {
    if (source !== this.source || this.#unacked.length === 0) {
      return;
    }
    if (this.#inFlight?.seq === parked) {
      this.#parked = this.#inFlight;
    }

    const stored = this.#unacked.find((pending) => pending.seq === seq);
    // The receipt is a duplicate, or refers to a report that was never sent.
    if (stored === undefined && !putAway) {
      return;
    }
    this.#unacked = putAway ? [] : this.#unacked.filter((pending) => pending.seq > seq);
    if (putAway || (this.#inFlight?.seq ?? 0) <= seq) {
      this.#inFlight = undefined;
    }
    if (stored !== undefined) {
      this.#acked = stored.snapshot;
      this.#ackedBuiltAt = stored.builtAt;
    }
    if (putAway) {
      this.#startNewTally();
    }
  }

  /** Records that a dashboard is open until `until`. Until then, the isolate reports at each of its turns. */
  markWatched(until: EpochMs, now: EpochMs): void {
    this.#isDirty ||= !this.isWatched(now);
    this.#watchedUntil = later(this.#watchedUntil, until);
  }

  /** Records that something the dashboard shows, such as a block, has changed without a request. */
  markDirty(): void {
    this.#isDirty = true;
  }

  /** True while a dashboard is open. */
  isWatched(now: EpochMs): boolean {
    return this.#watchedUntil > now;
  }
}

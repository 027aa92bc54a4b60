/**
 * Buffers one rule's usage at one isolate until a collector has stored it. Usage is sent in numbered batches,
 * called parts. Counting a request takes two additions.
 */
import type { EpochMs } from "../../../shared/time.ts";
import { CounterTable, type UsageIdentity } from "./counter-table.ts";
import { isHourExpired } from "./ledger.ts";
import { foldIntoOthers, OTHERS } from "./others.ts";
import { HOUR_MS, toEpochHour, type UsagePart, type UsagePartRow } from "./parts.ts";

/** The maximum number of clients that have separate counters at one time. */
const CLIENTS_MAX = 20_000;

/**
 * The maximum number of clients in one part. A part must fit into a collector's row, including the readable
 * keys.
 */
const ROWS_MAX = 4_000;

/** The maximum number of rows sent at once. The hub also holds the rows of its other isolates. */
const SEND_ROWS_MAX = 40_000;

/**
 * The maximum number of unacknowledged rows, about 100 bytes each. Above half of it, the isolate is
 * backlogged: it starts a new part only when the hour ends, and new clients share one counter once the table
 * is full.
 */
const UNACKED_ROWS_MAX = 100_000;

/**
 * After this many hours without an acknowledged part, the isolate takes a new source id. A collector accepts
 * a source's parts only in order, and only for 48 hours. Without a new id, one expired part would block all
 * later parts. With it, every part can be delivered for at least 36 hours.
 */
const SOURCE_RENEWAL_HOURS = 12;

/** A client whose usage is known only after its request. */
export interface MeteredClient extends UsageIdentity {
  /** The two halves of its key's tag. */
  readonly hi: number;
  readonly lo: number;
}

export class UsageBuffer {
  readonly #isolate: string;
  readonly #onExpired: (parts: readonly UsagePart[]) => void;
  #source: string;
  #counters = new CounterTable();
  #hour = 0;
  #hourEndsAt = 0;
  #hasOpenPart = false;
  /** The time of the first usage in the open part. */
  #since = 0;
  /** The time of the last cut. Later parts are dated after it, even if this isolate's clock lags. */
  #cutAt = 0;
  /** True if a cut has closed a part that was not sent yet. */
  #hasUnsentCut = false;
  #seq = 0;
  /** The hour of the current source's last acknowledged part, or else of its first part. */
  #confirmedHour = 0;
  /** Unacknowledged parts, oldest first. They can belong to earlier sources. */
  #unacked: UsagePart[] = [];

  /** @param onExpired receives the parts that are dropped without an acknowledgement */
  constructor(isolate: string, onExpired: (parts: readonly UsagePart[]) => void = () => {}) {
    this.#onExpired = onExpired;
    this.#isolate = isolate;
    this.#source = isolate;
  }

  /** Returns the client's counter slot, or a negative number if `insert` must create one. */
  find(hi: number, lo: number, now: EpochMs): number {
    if (now >= this.#hourEndsAt || now < this.#hourEndsAt - HOUR_MS) {
      this.#closePart();
      this.#hour = toEpochHour(now);
      this.#hourEndsAt = (this.#hour + 1) * HOUR_MS;
    }
    if (!this.#hasOpenPart) {
      this.#since = Math.max(Math.floor(now), this.#cutAt + 1);
    }
    return this.#counters.find(hi, lo);
  }

  findIdentity(hi: number, lo: number): UsageIdentity | undefined {
    return this.#counters.findIdentity(hi, lo);
  }

  /** Creates a slot for a client that `find` has just missed. */
  insert(hi: number, lo: number, name: UsageIdentity): number {
    if (this.#counters.size >= CLIENTS_MAX && !this.#isBacklogged) {
      this.#closePart();
    }
    if (this.#counters.size < CLIENTS_MAX) {
      return this.#counters.insert(hi, lo, name);
    }
    const othersSlot = this.#counters.find(0, 0);
    return othersSlot < 0 ? this.#counters.insert(0, 0, { key: OTHERS }) : othersSlot;
  }

  /** Adds cost to a slot returned by `find` or `insert`. */
  add(slot: number, cost: number, isAdmitted: boolean): void {
    this.#counters.add(slot, cost, isAdmitted);
    this.#hasOpenPart = true;
  }

  /** Adds cost for a client that was identified earlier. */
  addForClient({ hi, lo, ...name }: MeteredClient, cost: number, now: EpochMs, isAdmitted = true): void {
    const slot = this.find(hi, lo, now);
    this.add(slot < 0 ? this.insert(hi, lo, name) : slot, cost, isAdmitted);
  }

  get #unackedRows(): number {
    return this.#unacked.reduce((sum, { rows }) => sum + rows.length, 0);
  }

  get #isBacklogged(): boolean {
    return this.#unackedRows > UNACKED_ROWS_MAX / 2;
  }

  #closePart(): void {
    if (!this.#hasOpenPart) {
      return;
    }
    const allRows = Array.from(
      this.#counters.drain(),
      ([{ key, label }, admitted, denied]): UsagePartRow =>
        label === undefined ? [key, admitted, denied] : [key, admitted, denied, label],
    );
    this.#renewSource();
    this.#dropExpiredSources(this.#hour);
    let freeRows = UNACKED_ROWS_MAX - this.#unackedRows;
    const rows = foldIntoOthers(allRows, () => freeRows-- > 0);
    for (let from = 0; from < rows.length; from += ROWS_MAX) {
      this.#seq += 1;
      const part = { source: this.#source, seq: this.#seq, hour: this.#hour, since: this.#since };
      this.#unacked.push({ ...part, rows: rows.slice(from, from + ROWS_MAX), hasSplit: true });
    }
    this.#hasOpenPart = false;
    // Reset the table to evict one-off clients. A backlogged isolate keeps them, so that it tracks no new
    // ones.
    if (this.#counters.size >= CLIENTS_MAX / 2 && !this.#isBacklogged) {
      this.#counters = new CounterTable();
    }
  }

  /** Closes the open part, so that usage from before an erasure is reported separately from later usage. */
  cut(at: number): void {
    this.#hasUnsentCut ||= this.#hasOpenPart;
    this.#closePart();
    this.#cutAt = at;
  }

  #renewSource(): void {
    if (this.#seq > 0 && this.#hour - this.#confirmedHour >= SOURCE_RENEWAL_HOURS) {
      this.#source = `${this.#isolate}.${this.#hour}`;
      this.#seq = 0;
    }
    if (this.#seq === 0) {
      this.#confirmedHour = this.#hour;
    }
  }

  /** Drops the parts that no collector accepts any more: an expired part, and the later parts of its source. */
  #dropExpiredSources(currentHour: number): void {
    const expired = this.#unacked.filter(({ hour }) => isHourExpired(hour, currentHour));
    if (expired.length === 0) {
      return;
    }
    const sources = new Set(expired.map(({ source }) => source));
    this.#onExpired(this.#unacked.filter(({ source }) => sources.has(source)));
    this.#unacked = this.#unacked.filter(({ source }) => !sources.has(source));
    // The current source now has a gap, so its next part would never be accepted.
    if (sources.has(this.#source)) {
      this.#confirmedHour = 0;
    }
  }

  /** True if usage from before an hour has not been acknowledged. */
  hasUsageBefore(hour: number): boolean {
    return (this.#hasOpenPart && this.#hour < hour) || this.#unacked.some((part) => part.hour < hour);
  }

  /** True if some usage has never been sent. */
  get hasUnsent(): boolean {
    return this.#hasOpenPart || this.#hasUnsentCut;
  }

  /** True if some parts have not been acknowledged yet. */
  get hasUnacked(): boolean {
    return this.#unacked.length > 0;
  }

  /**
   * Returns the unacknowledged parts to send now, oldest first.
   * @param currentHour defaults to the hour of the last usage
   */
  takePartsToSend(currentHour: number = this.#hour): readonly UsagePart[] {
    if (!this.#isBacklogged) {
      this.#closePart();
    }
    this.#dropExpiredSources(currentHour);
    this.#hasUnsentCut = false;
    let rowCount = 0;
    return this.#unacked.filter(({ rows }) => {
      rowCount += rows.length;
      return rowCount <= SEND_ROWS_MAX;
    });
  }

  /** Drops a source's parts up to this sequence number, which a collector has stored. */
  acknowledge(seq: number, source: string = this.#source): void {
    const isStored = (part: UsagePart): boolean => part.source === source && part.seq <= seq;
    if (source === this.#source) {
      this.#confirmedHour = this.#unacked.findLast(isStored)?.hour ?? this.#confirmedHour;
    }
    this.#unacked = this.#unacked.filter((part) => !isStored(part));
  }

  get source(): string {
    return this.#source;
  }
}

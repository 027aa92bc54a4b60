/** Usage of one rule at one isolate, until a collector has it. Counting a request takes two additions. */
import type { EpochMs } from "../time.ts";
import { Cells, type Name } from "./cells.ts";
import { SOURCE_HOURS } from "./ledger.ts";
import { folded, OTHERS } from "./others.ts";
import { HOUR_MS, hourAt, type UsagePart, type UsedRow } from "./parts.ts";

/** The most clients that are counted apart at once. */
const CLIENTS_MAX = 20_000;

/** The most clients in one part, which has to fit into a collector's row with their readable keys. */
const ROWS_MAX = 4_000;

/** The most rows that are sent at once, as the hub also holds those of its other isolates. */
const TOLD_MAX = 40_000;

/**
 * The most unconfirmed rows, about 100 bytes each. From half of that on the isolate is behind: it begins a new part only when the hour
 * ends, and counts new clients together.
 */
const UNHEARD_MAX = 100_000;

/**
 * After so many hours without a part the isolate becomes another source. Collectors forget the old one a little later, and would then wait
 * for its first parts again.
 */
const RENEWED_HOURS = SOURCE_HOURS - 12;

/** A client whose usage is known later than its request. */
export interface MeteredClient extends Name {
  /** The two halves of its key's tag. */
  readonly hi: number;
  readonly lo: number;
}

export class UsageBook {
  readonly #isolate: string;
  #source: string;
  #cells = new Cells();
  #hour = 0;
  #hourEnds = 0;
  #isBegun = false;
  /** The time of the first usage in the open part. */
  #since = 0;
  /** The time of the last cut. Later parts are dated after it, even if this isolate's clock lags. */
  #cutAt = 0;
  /** True if a cut has closed a part that was not sent yet. */
  #hasUnsent = false;
  #seq = 0;
  /** The hour of the last part. */
  #toldHour = 0;
  /** Unconfirmed parts, oldest first. */
  #unheard: UsagePart[] = [];

  constructor(isolate: string) {
    this.#isolate = isolate;
    this.#source = isolate;
  }

  /** Returns the place where a client is counted; below 0 if `enter` has to make one. */
  find(hi: number, lo: number, now: EpochMs): number {
    if (now >= this.#hourEnds || now < this.#hourEnds - HOUR_MS) {
      this.#close();
      this.#hour = hourAt(now);
      this.#hourEnds = (this.#hour + 1) * HOUR_MS;
    }
    if (!this.#isBegun) this.#since = Math.max(Math.floor(now), this.#cutAt + 1);
    return this.#cells.find(hi, lo);
  }

  /** Makes a place for a client that `find` has just missed. */
  enter(hi: number, lo: number, name: Name): number {
    if (this.#cells.size >= CLIENTS_MAX && !this.#isBehind) this.#close();
    if (this.#cells.size < CLIENTS_MAX) return this.#cells.enter(hi, lo, name);
    const others = this.#cells.find(0, 0);
    return others < 0 ? this.#cells.enter(0, 0, { key: OTHERS }) : others;
  }

  /** Counts cost at a place from `find` or `enter`. */
  add(place: number, cost: number, isAdmitted: boolean): void {
    this.#cells.add(place, cost, isAdmitted);
    this.#isBegun = true;
  }

  /** Counts cost of a client that was named before. */
  addFor({ hi, lo, ...name }: MeteredClient, cost: number, now: EpochMs): void {
    const place = this.find(hi, lo, now);
    this.add(place < 0 ? this.enter(hi, lo, name) : place, cost, true);
  }

  get #unheardRows(): number {
    return this.#unheard.reduce((sum, { rows }) => sum + rows.length, 0);
  }

  get #isBehind(): boolean {
    return this.#unheardRows > UNHEARD_MAX / 2;
  }

  #close(): void {
    if (!this.#isBegun) return;
    const all = Array.from(
      this.#cells.take(),
      ([{ key, label }, admitted, denied]): UsedRow =>
        label === undefined ? [key, admitted, denied] : [key, admitted, denied, label],
    );
    this.#renew();
    let left = UNHEARD_MAX - this.#unheardRows;
    const rows = folded(all, () => left-- > 0);
    for (let from = 0; from < rows.length; from += ROWS_MAX) {
      this.#seq += 1;
      const part = { source: this.#source, seq: this.#seq, hour: this.#hour, since: this.#since };
      this.#unheard.push({ ...part, rows: rows.slice(from, from + ROWS_MAX) });
    }
    this.#isBegun = false;
    // Forgets clients that came once. An isolate that is behind keeps them, as it takes no new ones.
    if (this.#cells.size >= CLIENTS_MAX / 2 && !this.#isBehind) this.#cells = new Cells();
  }

  /** Closes the open part, so that usage from before an erasure is reported apart from later usage. */
  cut(at: number): void {
    this.#hasUnsent ||= this.#isBegun;
    this.#close();
    this.#cutAt = at;
  }

  #renew(): void {
    if (this.#seq > 0 && this.#hour - this.#toldHour >= RENEWED_HOURS) {
      this.#source = `${this.#isolate}.${this.#hour}`;
      this.#seq = 0;
      this.#unheard = [];
    }
    this.#toldHour = this.#hour;
  }

  /** True if some usage was never sent. */
  get hasNews(): boolean {
    return this.#isBegun || this.#hasUnsent;
  }

  /** True if some parts were sent and not confirmed. */
  get hasUnheard(): boolean {
    return this.#unheard.length > 0;
  }

  /** Returns the unconfirmed parts to send now, oldest first. */
  tell(): readonly UsagePart[] {
    if (!this.#isBehind) this.#close();
    this.#hasUnsent = false;
    let told = 0;
    return this.#unheard.filter(({ rows }) => {
      told += rows.length;
      return told <= TOLD_MAX;
    });
  }

  /** Drops parts that are stored: all up to this number. */
  heard(seq: number): void {
    this.#unheard = this.#unheard.filter((part) => part.seq > seq);
  }

  get source(): string {
    return this.#source;
  }
}

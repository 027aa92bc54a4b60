/**
 * The quiet clients of one isolate: 40 bytes each. Open addressing in sets of SET_SIZE: a client may stand anywhere in the one
 * set that its hash names, so a look touches a few neighbouring cache lines. The table grows with its clients, for what is small
 * is near the processor; at its full size a flood of clients replaces entries instead.
 *
 * Who is replaced leaves a *floor* behind (as SpaceSaving does, Metwally et al. 2005): what a new client of that set may
 * admit without asking is less by as much, until the time has passed that was forgotten. So pushing an entry out gains
 * nobody credit. No owner hears of a floor, so nobody is denied for another's requests.
 */

import { calendarWindow } from "../calendar.ts";
import { type EpochMs, epochMs, later, NEVER } from "../time.ts";
import { AT, HALF, HALF_MAX, LINKS, SET_SIZE, SET_WORDS, SPENT, TAG_HI, TAG_LO, WORDS } from "./entry.ts";
import {
  addToNewest,
  type Precision,
  precisionOf,
  putFirst,
  type QuietRule,
  spentWithin,
  takeBack,
} from "./last-spent.ts";

/** Rules, and records of clients, that an entry can name. */
export const LINKS_MAX: number = HALF_MAX;

/** Sets of the credit table: 32,768 × 8 entries × 40 bytes = 10.5 MB, within the 16 MB promised of an isolate's 128. */
export const SETS = 32_768;

/** Sets that it begins with, 0.7 MB, and how many times as many it has when it grows. */
const SETS_FIRST = 2_048;
const GROWTH = 4;
// What is replaced first: an empty place, an entry that is known for nothing any more, the one that leaves the lowest floor, and one with a
// record. An entry whose client is waited for has to stay.
const EMPTY = -2;
const NOTHING = -1;
const RECORD = 2 ** 32;
const PINNED: number = Number.POSITIVE_INFINITY;
/** How long ago something was admitted that counts no more, ms. */
const LONG_AGO = 2 ** 32 - 1;
/** So far a clock may be put back, ms. */
const BACK_MAX = 60_000;

export interface TableSize {
  /** At its full size. */
  readonly sets: number;
  /** It begins with no more, if that goes into `sets`; SETS_FIRST unless given. */
  readonly first?: number;
}

/** What the table is told of clients that have a record besides. */
export interface Records {
  /** True while requests wait: the entry must stay. */
  isPinned(record: number, now: EpochMs): boolean;
  /** Until when something is known or kept of the client; NEVER for nothing. */
  knownUntil(record: number, now: EpochMs): EpochMs;
  /** Its entry goes. */
  drop(record: number): void;
  /** Its entry stands elsewhere from now on. */
  moved(record: number, slot: number): void;
}

export class QuietTable {
  #cells = new Int32Array();
  /** By entry: how much less than others its client may admit without asking. */
  #ownFloors = new Uint16Array();
  /** By set, in pairs: the floor for who comes next, and until when it holds. */
  #floors = new Float64Array();
  #sets = 0;
  readonly #setsMax: number;
  readonly #seed: number;
  readonly #records: Records;
  readonly #precisions: readonly Precision[];
  /** Entries that stand in the table. */
  size = 0;
  /** Entries replaced while they still counted. */
  replacements = 0;

  /** @param seed 32 random bits of this isolate: nobody outside can aim clients at one set. */
  constructor(
    rules: readonly QuietRule[],
    records: Records,
    seed: number,
    { sets, first = SETS_FIRST }: TableSize = { sets: SETS },
  ) {
    this.#setsMax = sets;
    let begin = sets;
    while (begin > first && begin % GROWTH === 0) begin /= GROWTH;
    this.#resize(begin);
    this.#seed = seed | 0;
    this.#records = records;
    this.#precisions = rules.map(precisionOf);
  }

  /** The entry of a client, made when there is none. −1 when every entry of its set is waited for. */
  find(ruleIndex: number, hi: number, lo: number, now: EpochMs): number {
    const slot = this.lookup(hi, lo);
    return slot >= 0 ? slot : this.#open(ruleIndex, hi, lo, now);
  }

  /** The entry of a client; −1 if it has none. */
  lookup(hi: number, lo: number): number {
    const cells = this.#cells;
    const first = this.#setOf(hi, lo);
    for (let slot = first; slot < first + SET_WORDS; slot += WORDS)
      if (cells[slot + TAG_LO] === lo && cells[slot + TAG_HI] === hi && cells[slot + LINKS] !== 0)
        return slot;
    return -1;
  }

  /** Clients that fit in at its full size. */
  get capacity(): number {
    return this.#setsMax * SET_SIZE;
  }

  /** Whether the client still stands there. */
  isAt(slot: number, hi: number, lo: number): boolean {
    const cells = this.#cells;
    return cells[slot + TAG_LO] === lo && cells[slot + TAG_HI] === hi && cells[slot + LINKS] !== 0;
  }

  /** Cost admitted in the last window. Of a client with a record, that knows it. */
  used(slot: number, now: EpochMs): number {
    return spentWithin(this.#cells, slot + SPENT, this.#leftOf(slot, now));
  }

  /** How long before the newest cost another one still counts now, in units of the rule. */
  #leftOf(slot: number, now: EpochMs): number {
    const { span, bits } = this.#precisions[this.ruleOf(slot)] as Precision;
    return span - (this.sinceMs(slot, now) >>> bits);
  }

  /** How much less than others a client may admit without asking, as its entry took the place of another. */
  floor(slot: number, now: EpochMs): number {
    // Most tables never replace an entry, and a look at `#ownFloors` is a second trip to memory.
    const floor = this.replacements === 0 ? 0 : (this.#ownFloors[slot / WORDS] as number);
    return floor !== 0 && this.#floorOf(slot, now) > 0 ? floor : 0;
  }

  /** The floor of an entry's set; 0 if it has none that still holds. */
  #floorOf(slot: number, now: EpochMs): number {
    const at = placeOfFloor(slot);
    return (this.#floors[at + 1] as number) > now ? (this.#floors[at] as number) : 0;
  }

  /**
   * Counts cost as admitted now. False, and nothing is counted, if the entry could only remember it so roughly that it
   * might keep the client out for longer than is right.
   * @param anyhow counts it all the same, for too long rather than too short
   */
  add(slot: number, cost: number, now: EpochMs, anyhow = false): boolean {
    const cells = this.#cells;
    const precision = this.#precisions[this.ruleOf(slot)] as Precision;
    const shift = this.sinceMs(slot, now) >>> precision.bits;
    const newest = slot + SPENT;
    // At the same moment, or once the clock was put back, the time stays.
    if (shift === 0 && cells[newest] !== 0) return addToNewest(cells, newest, cost, anyhow);
    const isKept = putFirst(cells, newest, cost, shift, precision, anyhow);
    if (isKept) cells[slot + AT] = now | 0;
    return isKept;
  }

  /** Forgets so much of what was used. Returns the rest; `undefined`, and nothing is forgotten, if it was less. */
  takeBack(slot: number, cost: number, now: EpochMs): number | undefined {
    const left = this.#leftOf(slot, now);
    const rest = spentWithin(this.#cells, slot + SPENT, left) - cost;
    if (rest < 0) return undefined;
    takeBack(this.#cells, slot + SPENT, cost, left);
    return rest;
  }

  /** Says what was admitted, oldest first. */
  replay(slot: number, now: EpochMs, to: { spend(cost: number, at: EpochMs): void }): void {
    const since = this.sinceMs(slot, now);
    if (since === LONG_AGO) return;
    const cells = this.#cells;
    const unit = 1 << (this.#precisions[this.ruleOf(slot)] as Precision).bits;
    const last = now - since;
    for (let at = slot + WORDS - 1; at >= slot + SPENT; at--) {
      const word = cells[at] as number;
      if (word !== 0) to.spend(word & HALF_MAX, epochMs(last - (word >>> HALF) * unit));
    }
  }

  /** Index of an entry's rule. */
  ruleOf(slot: number): number {
    return ((this.#cells[slot + LINKS] as number) & HALF_MAX) - 1;
  }

  /** Index of an entry's record; −1 for none. */
  recordOf(slot: number): number {
    return ((this.#cells[slot + LINKS] as number) >>> HALF) - 1;
  }

  /** @param record −1 for none: the entry goes, as the record knew all there was */
  link(slot: number, record: number): void {
    const cells = this.#cells;
    if (record < 0) this.#clear(slot);
    else cells[slot + LINKS] = ((record + 1) << HALF) | ((cells[slot + LINKS] as number) & HALF_MAX);
  }

  /** Takes an entry out. What it knew becomes a floor for who comes to its set. */
  remove(slot: number, now: EpochMs): void {
    const until = this.#knownUntil(slot, now);
    if (until > now) {
      const at = placeOfFloor(slot);
      const [floor, legacy] = [this.#floorOf(slot, now), this.#legacy(slot, now)];
      this.#floors[at] = Math.max(floor, Math.min(legacy, HALF_MAX));
      this.#floors[at + 1] = later(this.#floors[at + 1] as EpochMs, until);
      this.replacements += 1;
    }
    const record = this.recordOf(slot);
    if (record >= 0) this.#records.drop(record);
    this.#clear(slot);
  }

  /** Every entry, for inspection. */
  *slots(): IterableIterator<number> {
    for (let slot = 0; slot < this.#cells.length; slot += WORDS)
      if (this.#cells[slot + LINKS] !== 0) yield slot;
  }

  tagOf(slot: number): { readonly hi: number; readonly lo: number } {
    return { hi: this.#cells[slot + TAG_HI] as number, lo: this.#cells[slot + TAG_LO] as number };
  }

  #clear(slot: number): void {
    // For so few words `fill` takes longer.
    for (let at = slot; at < slot + WORDS; at++) this.#cells[at] = 0;
    this.size -= 1;
  }

  /** How long ago cost was admitted last. */
  sinceMs(slot: number, now: EpochMs): number {
    const cells = this.#cells;
    if (cells[slot + SPENT] === 0) return 0;
    const gap = (now - (cells[slot + AT] as number)) | 0;
    // After half of 2³² ms a difference looks negative, as it does when the clock was put back a little.
    const since = gap >= 0 ? gap : gap > -BACK_MAX ? 0 : gap >>> 0;
    const { calendar } = this.#precisions[this.ruleOf(slot)] as Precision;
    // An entry never has anything of two windows of the calendar.
    const isOver = calendar !== undefined && now - since < calendarWindow(calendar, now).start;
    return isOver ? LONG_AGO : since;
  }

  #resize(sets: number): void {
    this.#sets = sets;
    this.#cells = new Int32Array(sets * SET_WORDS);
    this.#ownFloors = new Uint16Array(sets * SET_SIZE);
    this.#floors = new Float64Array(sets * 2);
  }

  /** Each new set has clients of one that was there, and its floor. */
  #grow(): void {
    const [cells, ownFloors, floors] = [this.#cells, this.#ownFloors, this.#floors];
    this.#resize(GROWTH * this.#sets);
    for (let at = 0; at < this.#floors.length; at++)
      this.#floors[at] = floors[2 * Math.floor(at / (2 * GROWTH)) + (at % 2)] as number;
    for (let slot = 0; slot < cells.length; slot += WORDS) {
      if (cells[slot + LINKS] === 0) continue;
      let place = this.#setOf(cells[slot + TAG_HI] as number, cells[slot + TAG_LO] as number);
      while (this.#cells[place + LINKS] !== 0) place += WORDS;
      this.#cells.set(cells.subarray(slot, slot + WORDS), place);
      this.#ownFloors[place / WORDS] = ownFloors[slot / WORDS] as number;
      const record = this.recordOf(place);
      if (record >= 0) this.#records.moved(record, place);
    }
  }

  #open(ruleIndex: number, hi: number, lo: number, now: EpochMs): number {
    const slot = this.#victim(this.#setOf(hi, lo), now);
    const rank = slot < 0 ? PINNED : this.#rank(slot, now);
    if (rank > NOTHING && this.#sets < this.#setsMax) {
      this.#grow();
      return this.#open(ruleIndex, hi, lo, now);
    }
    if (slot < 0) return -1;
    if (rank > EMPTY) this.remove(slot, now);
    const cells = this.#cells;
    cells[slot + TAG_HI] = hi;
    cells[slot + TAG_LO] = lo;
    cells[slot + LINKS] = ruleIndex + 1;
    cells[slot + AT] = now | 0;
    this.#ownFloors[slot / WORDS] = this.#floorOf(slot, now);
    this.size += 1;
    return slot;
  }

  /** The entry of a set that leaves the lowest floor; −1 if all have to stay. */
  #victim(first: number, now: EpochMs): number {
    let best = -1;
    let least = PINNED;
    for (let slot = first; slot < first + SET_WORDS && least > EMPTY; slot += WORDS) {
      const rank = this.#rank(slot, now);
      if (rank < least) {
        best = slot;
        least = rank;
      }
    }
    return best;
  }

  /** What an entry would leave behind, in the order in which entries are replaced. */
  #rank(slot: number, now: EpochMs): number {
    if (this.#cells[slot + LINKS] === 0) return EMPTY;
    const record = this.recordOf(slot);
    if (record >= 0 && this.#records.isPinned(record, now)) return PINNED;
    return this.#knownUntil(slot, now) > now ? this.#legacy(slot, now) : NOTHING;
  }

  /** The floor that an entry leaves. Its own is part of that, or a few strangers would use up everybody's credit. */
  #legacy(slot: number, now: EpochMs): number {
    // A client with a record has to ask when it returns, and is replaced after all others.
    return this.recordOf(slot) >= 0 ? RECORD : this.used(slot, now) + this.floor(slot, now);
  }

  #knownUntil(slot: number, now: EpochMs): EpochMs {
    const record = this.recordOf(slot);
    if (record >= 0) return this.#records.knownUntil(record, now);
    if (this.#cells[slot + SPENT] === 0) return NEVER;
    const { window } = this.#precisions[this.ruleOf(slot)] as Precision;
    return epochMs(now - this.sinceMs(slot, now) + window);
  }

  /** Where the set of a client begins. */
  #setOf(hi: number, lo: number): number {
    // The tag is already a keyed hash; one round of mixing with the isolate's seed spreads it anew.
    let x = lo ^ this.#seed;
    x = Math.imul(x ^ (x >>> 16), 0x45d9f3b) ^ hi;
    x = Math.imul(x ^ (x >>> 16), 0x45d9f3b);
    x ^= x >>> 16;
    return Math.floor(((x >>> 0) / 2 ** 32) * this.#sets) * SET_WORDS;
  }
}

/** Where the floor of an entry's set stands. */
const placeOfFloor = (slot: number): number => 2 * Math.floor(slot / SET_WORDS);

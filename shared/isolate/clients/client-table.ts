/**
 * A set-associative hash table of one isolate's clients, at 40 bytes each. A client's hash selects one set of
 * SET_SIZE entries, so a lookup touches only a few adjacent cache lines. The table starts small, to stay in
 * the CPU cache, and grows with its clients. At its full size, new clients evict existing entries.
 *
 * An evicted entry leaves a *floor* in its set, as in SpaceSaving (Metwally et al. 2005). The floor reduces
 * the local allowance of new clients in that set until the evicted usage would have expired. Forcing an
 * eviction therefore gains a client no quota. Floors are never reported to owners, so no client is rejected
 * because of another client's requests.
 */

import { getCalendarWindow } from "../../calendar.ts";
import { type EpochMs, epochMs, later, NEVER } from "../../time.ts";
import {
  ENTRY_WORDS,
  HALF_BITS,
  HALF_MAX,
  LINKS,
  SET_SIZE,
  SET_WORDS,
  SPENT,
  SPENT_AT,
  TAG_HI,
  TAG_LO,
} from "./entry.ts";
import {
  addToNewest,
  findExcessAge,
  getPrecision,
  type HistoryPrecision,
  prependCost,
  refundCost,
  sumRecentCost,
  type TableRule,
} from "./spend-history.ts";

/** The maximum number of rules, and of records, that entries can refer to. */
export const LINKS_MAX: number = HALF_MAX;

/**
 * The number of sets at full size: 32,768 × 8 entries × 40 bytes = 10.5 MB. That is within the promised 16 MB
 * of an isolate's 128 MB.
 */
export const SETS = 32_768;

/** The initial number of sets (45 kB), and the factor by which the table grows. */
const INITIAL_SETS = 128;
const GROWTH_FACTOR = 4;
// Eviction ranks, lowest first: an empty slot, an expired entry, the entry that leaves the lowest floor, and
// an entry with a record. A pinned entry is never evicted.
const EMPTY = -2;
const EXPIRED = -1;
const HAS_RECORD = 2 ** 32;
const PINNED: number = Number.POSITIVE_INFINITY;
/** The age in ms that stands for usage that has expired. */
const LONG_AGO = 2 ** 32 - 1;
/** The largest backward clock step that is tolerated, in ms. */
const CLOCK_STEP_BACK_MAX = 60_000;

export interface TableSize {
  /** The number of sets at full size. */
  readonly sets: number;
  /** The maximum initial number of sets, if `sets` can be divided down that far. Defaults to INITIAL_SETS. */
  readonly first?: number;
}

/** The table's callbacks for clients that also have a record. */
export interface RecordHooks {
  /** Returns true while requests are waiting, so the entry must not be evicted. */
  isPinned(record: number, now: EpochMs): boolean;
  /** Returns until when the record holds state, or NEVER if it holds none. */
  knownUntil(record: number, now: EpochMs): EpochMs;
  /** Called when the record's entry is removed. */
  drop(record: number): void;
  /** Called when the record's entry moves to another slot. */
  moved(record: number, slot: number): void;
}

export class ClientTable {
  #words = new Int32Array();
  /** For each entry: the amount by which its client's local allowance is reduced. */
  #ownFloors = new Uint16Array();
  /** For each set, two numbers: the floor for new entries, and when it expires. */
  #setFloors = new Float64Array();
  /** For each entry: the two words of its hash after the tag, or zeros. Allocated on first use, up to 2 MB. */
  #rests: Int32Array | undefined;
  #sets = 0;
  readonly #setsMax: number;
  readonly #seed: number;
  readonly #records: RecordHooks;
  readonly #precisions: readonly HistoryPrecision[];
  /** The number of entries in the table. */
  size = 0;
  /** The number of entries that were evicted before they expired. */
  replacements = 0;

  /**
   * @param seed this isolate's 32 random bits, so that an attacker cannot choose keys that collide in one set
   */
  constructor(
    rules: readonly TableRule[],
    records: RecordHooks,
    seed: number,
    { sets, first = INITIAL_SETS }: TableSize = { sets: SETS },
  ) {
    this.#setsMax = sets;
    let initialSets = sets;
    while (initialSets > first && initialSets % GROWTH_FACTOR === 0) {
      initialSets /= GROWTH_FACTOR;
    }
    this.#resize(initialSets);
    this.#seed = seed | 0;
    this.#records = records;
    this.#precisions = rules.map(getPrecision);
  }

  /**
   * Returns a client's slot, and creates the entry if needed. Returns −1 if every entry of its set is pinned.
   */
  findOrCreate(ruleIndex: number, hi: number, lo: number, now: EpochMs): number {
    const slot = this.lookup(hi, lo);
    return slot >= 0 ? slot : this.#insert(ruleIndex, hi, lo, now);
  }

  /** Returns a client's slot, or −1 if it has no entry. */
  lookup(hi: number, lo: number): number {
    const words = this.#words;
    const first = this.#getSetStart(hi, lo);
    for (let slot = first; slot < first + SET_WORDS; slot += ENTRY_WORDS) {
      if (words[slot + TAG_LO] === lo && words[slot + TAG_HI] === hi && words[slot + LINKS] !== 0) {
        return slot;
      }
    }
    return -1;
  }

  /** The number of clients that fit at full size. */
  get capacity(): number {
    return this.#setsMax * SET_SIZE;
  }

  /** Returns true if the client is still in this slot. */
  isAt(slot: number, hi: number, lo: number): boolean {
    const words = this.#words;
    return words[slot + TAG_LO] === lo && words[slot + TAG_HI] === hi && words[slot + LINKS] !== 0;
  }

  /** Returns the cost allowed in the last window. For a client with a record, read the record instead. */
  used(slot: number, now: EpochMs): number {
    return sumRecentCost(this.#words, slot + SPENT, this.#getMaxAge(slot, now));
  }

  /** Returns how long before the expiry of its newest cost a client's usage falls to `target`, in milliseconds. */
  getRefillLeadMs(slot: number, target: number): number {
    const age = findExcessAge(this.#words, slot + SPENT, target);
    return age && age * (1 << (this.#precisions[this.getRuleIndex(slot)] as HistoryPrecision).bits);
  }

  /**
   * Returns how much older than the newest cost another cost can be and still count, in the rule's time
   * units.
   */
  #getMaxAge(slot: number, now: EpochMs): number {
    const { span, bits } = this.#precisions[this.getRuleIndex(slot)] as HistoryPrecision;
    return span - (this.sinceMs(slot, now) >>> bits);
  }

  /**
   * Returns the amount by which a client's local allowance is reduced because of an eviction from its set.
   */
  floor(slot: number, now: EpochMs): number {
    // Most tables never evict an entry, and reading `#ownFloors` is a second memory access.
    const floor = this.replacements === 0 ? 0 : (this.#ownFloors[slot / ENTRY_WORDS] as number);
    return floor !== 0 && this.#getSetFloor(slot, now) > 0 ? floor : 0;
  }

  /** Returns the floor of an entry's set, or 0 if it has none or the floor has expired. */
  #getSetFloor(slot: number, now: EpochMs): number {
    const at = getFloorIndex(slot);
    return (this.#setFloors[at + 1] as number) > now ? (this.#setFloors[at] as number) : 0;
  }

  /**
   * Counts a cost as allowed now. Returns false and counts nothing if the entry would lose so much precision
   * that the client could be limited for too long.
   * @param force counts the cost anyway, and errs towards counting it for too long
   */
  add(slot: number, cost: number, now: EpochMs, force = false): boolean {
    const words = this.#words;
    const precision = this.#precisions[this.getRuleIndex(slot)] as HistoryPrecision;
    // Timestamps have 32 bits, so they wrap around within a window of 50 days or more.
    if (precision.window > LONG_AGO - CLOCK_STEP_BACK_MAX && !force) {
      return false;
    }
    const shift = this.sinceMs(slot, now) >>> precision.bits;
    const newest = slot + SPENT;
    // Within the same time unit, or after the clock stepped back, the timestamp stays unchanged.
    if (shift === 0 && words[newest] !== 0) {
      return addToNewest(words, newest, cost, force);
    }
    const isAdded = prependCost(words, newest, cost, shift, precision, force);
    if (isAdded) {
      words[slot + SPENT_AT] = now | 0;
    }
    return isAdded;
  }

  /**
   * Subtracts `cost` from the usage and returns the remaining usage. Returns `undefined` and changes nothing
   * if the usage is less than `cost`.
   */
  refund(slot: number, cost: number, now: EpochMs): number | undefined {
    const maxAge = this.#getMaxAge(slot, now);
    const rest = sumRecentCost(this.#words, slot + SPENT, maxAge) - cost;
    if (rest < 0) {
      return undefined;
    }
    refundCost(this.#words, slot + SPENT, cost, maxAge);
    return rest;
  }

  /** Replays the entry's spend history into `sink`, oldest first. */
  replay(slot: number, now: EpochMs, sink: { spend(cost: number, at: EpochMs): void }): void {
    const since = this.sinceMs(slot, now);
    if (since === LONG_AGO) {
      return;
    }
    const words = this.#words;
    const unit = 1 << (this.#precisions[this.getRuleIndex(slot)] as HistoryPrecision).bits;
    const last = now - since;
    for (let at = slot + ENTRY_WORDS - 1; at >= slot + SPENT; at--) {
      const word = words[at] as number;
      if (word !== 0) {
        sink.spend(word & HALF_MAX, epochMs(last - (word >>> HALF_BITS) * unit));
      }
    }
  }

  /** Index of an entry's rule. */
  getRuleIndex(slot: number): number {
    return ((this.#words[slot + LINKS] as number) & HALF_MAX) - 1;
  }

  /** Index of an entry's record; −1 for none. */
  getRecordIndex(slot: number): number {
    return ((this.#words[slot + LINKS] as number) >>> HALF_BITS) - 1;
  }

  /**
   * Links an entry to its record.
   * @param record −1 removes the entry, because the record held all of the client's state
   */
  link(slot: number, record: number): void {
    const words = this.#words;
    if (record < 0) {
      this.#clear(slot);
    } else {
      words[slot + LINKS] = ((record + 1) << HALF_BITS) | ((words[slot + LINKS] as number) & HALF_MAX);
    }
  }

  /** Removes an entry. Its unexpired usage becomes a floor for new clients in its set. */
  remove(slot: number, now: EpochMs): void {
    const until = this.#knownUntil(slot, now);
    if (until > now) {
      const at = getFloorIndex(slot);
      const [floor, leftover] = [this.#getSetFloor(slot, now), this.#getEvictionFloor(slot, now)];
      this.#setFloors[at] = Math.max(floor, Math.min(leftover, HALF_MAX));
      this.#setFloors[at + 1] = later(this.#setFloors[at + 1] as EpochMs, until);
      this.replacements += 1;
    }
    const record = this.getRecordIndex(slot);
    if (record >= 0) {
      this.#records.drop(record);
    }
    this.#clear(slot);
  }

  /** Iterates over all occupied slots, for inspection. */
  *slots(): IterableIterator<number> {
    for (let slot = 0; slot < this.#words.length; slot += ENTRY_WORDS) {
      if (this.#words[slot + LINKS] !== 0) {
        yield slot;
      }
    }
  }

  getTag(slot: number): { readonly hi: number; readonly lo: number } {
    return { hi: this.#words[slot + TAG_HI] as number, lo: this.#words[slot + TAG_LO] as number };
  }

  /** Returns a word of the hash after the tag, or 0 if `setRest` was not called for this entry. */
  getRest(slot: number, word: 0 | 1): number {
    return this.#rests?.[getRestIndex(slot) + word] ?? 0;
  }

  setRest(slot: number, rest: Int32Array): void {
    this.#rests ??= new Int32Array(2 * this.#sets * SET_SIZE);
    this.#rests.set(rest, getRestIndex(slot));
  }

  #clear(slot: number): void {
    this.#rests?.fill(0, getRestIndex(slot), getRestIndex(slot) + 2);
    // A loop is faster than `fill` for so few words.
    for (let at = slot; at < slot + ENTRY_WORDS; at++) {
      this.#words[at] = 0;
    }
    this.size -= 1;
  }

  /** Returns the time since cost was last allowed, in ms. */
  sinceMs(slot: number, now: EpochMs): number {
    const words = this.#words;
    if (words[slot + SPENT] === 0) {
      return 0;
    }
    const gap = (now - (words[slot + SPENT_AT] as number)) | 0;
    // After 2³¹ ms the wrapped difference is negative, as it is after a small backward clock step.
    const since = gap >= 0 ? gap : gap > -CLOCK_STEP_BACK_MAX ? 0 : gap >>> 0;
    const { calendar } = this.#precisions[this.getRuleIndex(slot)] as HistoryPrecision;
    // An entry never holds usage from two calendar windows.
    const isPastWindow = calendar !== undefined && now - since < getCalendarWindow(calendar, now).start;
    return isPastWindow ? LONG_AGO : since;
  }

  #resize(sets: number): void {
    this.#sets = sets;
    this.#words = new Int32Array(sets * SET_WORDS);
    this.#ownFloors = new Uint16Array(sets * SET_SIZE);
    this.#setFloors = new Float64Array(sets * 2);
  }

  /** Splits each set into several. Each new set inherits some of the old set's clients, and its floor. */
  #grow(): void {
    const [words, ownFloors, floors] = [this.#words, this.#ownFloors, this.#setFloors];
    const rests = this.#rests;
    this.#rests = undefined;
    this.#resize(GROWTH_FACTOR * this.#sets);
    for (let at = 0; at < this.#setFloors.length; at++) {
      this.#setFloors[at] = floors[2 * Math.floor(at / (2 * GROWTH_FACTOR)) + (at % 2)] as number;
    }
    for (let slot = 0; slot < words.length; slot += ENTRY_WORDS) {
      if (words[slot + LINKS] === 0) {
        continue;
      }
      let target = this.#getSetStart(words[slot + TAG_HI] as number, words[slot + TAG_LO] as number);
      while (this.#words[target + LINKS] !== 0) {
        target += ENTRY_WORDS;
      }
      this.#words.set(words.subarray(slot, slot + ENTRY_WORDS), target);
      this.#ownFloors[target / ENTRY_WORDS] = ownFloors[slot / ENTRY_WORDS] as number;
      if (rests) {
        this.setRest(target, rests.subarray(getRestIndex(slot), getRestIndex(slot) + 2));
      }
      const record = this.getRecordIndex(target);
      if (record >= 0) {
        this.#records.moved(record, target);
      }
    }
  }

  #insert(ruleIndex: number, hi: number, lo: number, now: EpochMs): number {
    const slot = this.#findVictim(this.#getSetStart(hi, lo), now);
    const rank = slot < 0 ? PINNED : this.#rank(slot, now);
    if (rank > EXPIRED && this.#sets < this.#setsMax) {
      this.#grow();
      return this.#insert(ruleIndex, hi, lo, now);
    }
    if (slot < 0) {
      return -1;
    }
    if (rank > EMPTY) {
      this.remove(slot, now);
    }
    const words = this.#words;
    words[slot + TAG_HI] = hi;
    words[slot + TAG_LO] = lo;
    words[slot + LINKS] = ruleIndex + 1;
    words[slot + SPENT_AT] = now | 0;
    this.#ownFloors[slot / ENTRY_WORDS] = this.#getSetFloor(slot, now);
    this.size += 1;
    return slot;
  }

  /** Returns the slot with the lowest eviction rank in a set, or −1 if all entries are pinned. */
  #findVictim(first: number, now: EpochMs): number {
    let best = -1;
    let minRank = PINNED;
    for (let slot = first; slot < first + SET_WORDS && minRank > EMPTY; slot += ENTRY_WORDS) {
      const rank = this.#rank(slot, now);
      if (rank < minRank) {
        best = slot;
        minRank = rank;
      }
    }
    return best;
  }

  /** Returns an entry's eviction rank. Lower ranks are evicted first. */
  #rank(slot: number, now: EpochMs): number {
    if (this.#words[slot + LINKS] === 0) {
      return EMPTY;
    }
    const record = this.getRecordIndex(slot);
    if (record >= 0 && this.#records.isPinned(record, now)) {
      return PINNED;
    }
    return this.#knownUntil(slot, now) > now ? this.#getEvictionFloor(slot, now) : EXPIRED;
  }

  /**
   * Returns the floor that evicting an entry would leave. It includes the entry's own floor, not the set's.
   * Otherwise a few new keys would use up the local allowance of all clients in the set.
   */
  #getEvictionFloor(slot: number, now: EpochMs): number {
    // A client with a record is evicted last, and needs a lease request when it returns.
    return this.getRecordIndex(slot) >= 0 ? HAS_RECORD : this.used(slot, now) + this.floor(slot, now);
  }

  #knownUntil(slot: number, now: EpochMs): EpochMs {
    const record = this.getRecordIndex(slot);
    if (record >= 0) {
      return this.#records.knownUntil(record, now);
    }
    if (this.#words[slot + SPENT] === 0) {
      return NEVER;
    }
    const { window } = this.#precisions[this.getRuleIndex(slot)] as HistoryPrecision;
    return epochMs(now - this.sinceMs(slot, now) + window);
  }

  /** Returns the first slot of a client's set. */
  #getSetStart(hi: number, lo: number): number {
    // The tag is already a keyed hash. One round of mixing with the isolate's seed gives each isolate a
    // different layout.
    let x = lo ^ this.#seed;
    x = Math.imul(x ^ (x >>> 16), 0x45d9f3b) ^ hi;
    x = Math.imul(x ^ (x >>> 16), 0x45d9f3b);
    x ^= x >>> 16;
    return Math.floor(((x >>> 0) / 2 ** 32) * this.#sets) * SET_WORDS;
  }
}

const getRestIndex = (slot: number): number => (2 * slot) / ENTRY_WORDS;

/** Returns the index in `#setFloors` for an entry's set. */
const getFloorIndex = (slot: number): number => 2 * Math.floor(slot / SET_WORDS);

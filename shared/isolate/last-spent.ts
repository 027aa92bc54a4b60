/**
 * When a quiet client was admitted last, in LAST words of its entry, newest first. Upper half of each: so much earlier than
 * the newest, in units of the rule. Lower half: cost; 0 for none. When they do not suffice, two neighbours become one.
 */
import type { Calendar } from "../calendar.ts";
import type { DurationMs } from "../time.ts";
import { HALF, HALF_MAX, LAST } from "./entry.ts";

/** What the table has to know of a rule. */
export interface QuietRule {
  readonly window: DurationMs;
  readonly limit: number;
  readonly calendar?: Calendar | undefined;
}

/** How exactly entries remember what clients of a rule spent. */
export interface Precision extends QuietRule {
  /** Distances between admissions are counted in units of 2 to the power of so much, ms. */
  readonly bits: number;
  /** Units after which a cost counts no more. */
  readonly span: number;
  /** Two admissions may become one if no more cost than this is remembered for too long, or for no longer than so many units. */
  readonly fineCost: number;
  readonly fineTime: number;
}

export function precisionOf({ window, limit, calendar }: QuietRule): Precision {
  const bits = Math.max(0, Math.ceil(Math.log2(window / (HALF_MAX - 1))));
  // What came within one unit has the time of the first of it, so each counts for one more.
  const span = bits === 0 ? window : Math.floor(window / 2 ** bits) + 1;
  const fine = { fineCost: Math.floor(limit / 64), fineTime: Math.floor(span / 1024) };
  return { window, limit, calendar, bits, span, ...fine };
}

/** Cost of what came less than `left` units before the newest. */
export function spentWithin(cells: Int32Array, first: number, left: number): number {
  if (left <= 0) return 0;
  let sum = (cells[first] as number) & HALF_MAX;
  for (let at = first + 1; at < first + LAST; at++) {
    const word = cells[at] as number;
    if (word === 0 || word >>> HALF >= left) break;
    sum += word & HALF_MAX;
  }
  return sum;
}

/** Takes back cost that `spentWithin` has counted, the oldest first: what is left counts for as long as it can. */
export function takeBack(cells: Int32Array, first: number, cost: number, left: number): void {
  let rest = cost;
  for (let at = first + LAST - 1; at >= first; at--) {
    const word = cells[at] as number;
    const counted = word & HALF_MAX;
    const isOver = word >>> HALF >= left;
    cells[at] = isOver || counted <= rest ? 0 : word - rest;
    if (!isOver) rest = Math.max(0, rest - counted);
  }
}

/** Adds to the newest. False, and nothing is added, if that cannot hold so much. */
export function addToNewest(cells: Int32Array, first: number, cost: number, anyhow: boolean): boolean {
  const sum = (cells[first] as number) + cost;
  if (sum > HALF_MAX && !anyhow) return false;
  cells[first] = Math.min(sum, HALF_MAX);
  return true;
}

/**
 * Puts a cost before all others, which get older by `shift` units. False, and nothing changes, if that would make too
 * rough what is remembered.
 */
export function putFirst(
  cells: Int32Array,
  first: number,
  cost: number,
  shift: number,
  precision: Precision,
  anyhow: boolean,
): boolean {
  if (cost > HALF_MAX && !anyhow) return false;
  const { span } = precision;
  const oldest = cells[first + LAST - 1] as number;
  // They are in order: if the oldest counts, all do.
  if (oldest !== 0 && (oldest >>> HALF) + shift < span) {
    if (!makeRoom(cells, first, shift, precision, anyhow)) return false;
  } else
    for (let at = first + LAST - 1; at > first; at--) {
      const word = cells[at - 1] as number;
      cells[at] = word !== 0 && (word >>> HALF) + shift < span ? (word + (shift << HALF)) | 0 : 0;
    }
  cells[first] = Math.min(cost, HALF_MAX);
  return true;
}

/** Frees the first place: of two neighbours the older becomes one with the newer, at the least cost × time. */
function makeRoom(
  cells: Int32Array,
  first: number,
  shift: number,
  { fineCost, fineTime }: Precision,
  anyhow: boolean,
): boolean {
  let best = first + 1;
  let newer = cells[best] as number;
  let lateness = newer >>> HALF;
  // Of two halves the product fits in 32 bits.
  let least = Math.imul(lateness, newer & HALF_MAX) >>> 0;
  for (let at = first + 2; at < first + LAST; at++) {
    const word = cells[at] as number;
    const late = (word >>> HALF) - (newer >>> HALF);
    const lost = Math.imul(late, word & HALF_MAX) >>> 0;
    if (lost < least) {
      best = at;
      least = lost;
      lateness = late;
    }
    newer = word;
  }
  const cost = (cells[best] as number) & HALF_MAX;
  const sum = cost + ((cells[best - 1] as number) & HALF_MAX);
  if (!anyhow && (sum > HALF_MAX || (cost > fineCost && lateness > fineTime))) return false;
  const delay = shift << HALF;
  for (let at = first + LAST - 1; at > best; at--) cells[at] = ((cells[at] as number) + delay) | 0;
  cells[best] = ((((cells[best - 1] as number) & ~HALF_MAX) | Math.min(sum, HALF_MAX)) + delay) | 0;
  for (let at = best - 1; at > first; at--) cells[at] = ((cells[at - 1] as number) + delay) | 0;
  return true;
}

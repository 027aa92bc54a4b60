/**
 * The spend history of a client below the threshold. It takes HISTORY_WORDS words of the client's entry,
 * newest first. The upper half of a word is its age relative to the newest word, in the rule's time units.
 * The lower half is the cost, or 0 for an unused word. When the history is full, two adjacent words are
 * merged.
 */
import type { Calendar } from "../../calendar.ts";
import type { DurationMs } from "../../time.ts";
import { HALF_BITS, HALF_MAX, HISTORY_WORDS } from "./entry.ts";

/** The fields of a rule that the table needs. */
export interface TableRule {
  readonly window: DurationMs;
  readonly limit: number;
  readonly calendar?: Calendar | undefined;
}

/** The precision with which table entries record usage under a rule. */
export interface HistoryPrecision extends TableRule {
  /** Ages are stored in time units of 2^`bits` ms. */
  readonly bits: number;
  /** The number of time units after which a cost expires. */
  readonly span: number;
  /**
   * Two words may be merged if the cost that then expires late is at most `fineCost`, or if it is late by at
   * most `fineTime` units.
   */
  readonly fineCost: number;
  readonly fineTime: number;
}

export function getPrecision({ window, limit, calendar }: TableRule): HistoryPrecision {
  const bits = Math.max(0, Math.ceil(Math.log2(window / (HALF_MAX - 1))));
  // Costs within one time unit share the timestamp of the first, so every cost counts for one extra unit.
  const span = bits === 0 ? window : Math.floor(window / 2 ** bits) + 1;
  const tolerances = { fineCost: Math.floor(limit / 64), fineTime: Math.floor(span / 1024) };
  return { window, limit, calendar, bits, span, ...tolerances };
}

/** Sums the costs that are less than `maxAge` time units older than the newest. */
export function sumRecentCost(words: Int32Array, first: number, maxAge: number): number {
  if (maxAge <= 0) {
    return 0;
  }
  let sum = (words[first] as number) & HALF_MAX;
  for (let at = first + 1; at < first + HISTORY_WORDS; at++) {
    const word = words[at] as number;
    if (word === 0 || word >>> HALF_BITS >= maxAge) {
      break;
    }
    sum += word & HALF_MAX;
  }
  return sum;
}

/** Returns the age of the newest word that has to expire for the sum to fall to `target`. */
export function findExcessAge(words: Int32Array, first: number, target: number): number {
  let sum = 0;
  for (let at = first; at < first + HISTORY_WORDS; at++) {
    const word = words[at] as number;
    sum += word & HALF_MAX;
    if (sum > target) {
      return word >>> HALF_BITS;
    }
  }
  return 0;
}

/**
 * Refunds cost that `sumRecentCost` counts. The oldest cost goes first, so the remainder counts for as long
 * as possible.
 */
export function refundCost(words: Int32Array, first: number, cost: number, maxAge: number): void {
  let rest = cost;
  for (let at = first + HISTORY_WORDS - 1; at >= first; at--) {
    const word = words[at] as number;
    const counted = word & HALF_MAX;
    const isExpired = word >>> HALF_BITS >= maxAge;
    words[at] = isExpired || counted <= rest ? 0 : word - rest;
    if (!isExpired) {
      rest = Math.max(0, rest - counted);
    }
  }
}

/**
 * Adds a cost to the newest word. Returns false and adds nothing if the sum would overflow, unless `force` is
 * set.
 */
export function addToNewest(words: Int32Array, first: number, cost: number, force: boolean): boolean {
  const sum = (words[first] as number) + cost;
  if (sum > HALF_MAX && !force) {
    return false;
  }
  words[first] = Math.min(sum, HALF_MAX);
  return true;
}

/**
 * Inserts a cost as the newest word, and ages the others by `shift` time units. Returns false and changes
 * nothing if the history would lose too much precision, unless `force` is set.
 */
export function prependCost(
  words: Int32Array,
  first: number,
  cost: number,
  shift: number,
  precision: HistoryPrecision,
  force: boolean,
): boolean {
  if (cost > HALF_MAX && !force) {
    return false;
  }
  const { span } = precision;
  const oldest = words[first + HISTORY_WORDS - 1] as number;
  // The words are ordered by age, so if the oldest still counts, all of them do.
  if (oldest !== 0 && (oldest >>> HALF_BITS) + shift < span) {
    if (!mergeAndShift(words, first, shift, precision, force)) {
      return false;
    }
  } else {
    for (let at = first + HISTORY_WORDS - 1; at > first; at--) {
      const word = words[at - 1] as number;
      words[at] = word !== 0 && (word >>> HALF_BITS) + shift < span ? (word + (shift << HALF_BITS)) | 0 : 0;
    }
  }
  words[first] = Math.min(cost, HALF_MAX);
  return true;
}

/**
 * Frees the first word by merging an older word into its newer neighbour. It picks the pair with the smallest
 * error in cost × time.
 */
function mergeAndShift(
  words: Int32Array,
  first: number,
  shift: number,
  { fineCost, fineTime }: HistoryPrecision,
  force: boolean,
): boolean {
  let best = first + 1;
  let newer = words[best] as number;
  let bestGap = newer >>> HALF_BITS;
  // The product of two 16-bit halves fits in 32 bits.
  let minError = Math.imul(bestGap, newer & HALF_MAX) >>> 0;
  for (let at = first + 2; at < first + HISTORY_WORDS; at++) {
    const word = words[at] as number;
    const gap = (word >>> HALF_BITS) - (newer >>> HALF_BITS);
    const error = Math.imul(gap, word & HALF_MAX) >>> 0;
    if (error < minError) {
      best = at;
      minError = error;
      bestGap = gap;
    }
    newer = word;
  }
  const cost = (words[best] as number) & HALF_MAX;
  const sum = cost + ((words[best - 1] as number) & HALF_MAX);
  if (!force && (sum > HALF_MAX || (cost > fineCost && bestGap > fineTime))) {
    return false;
  }
  const delay = shift << HALF_BITS;
  for (let at = first + HISTORY_WORDS - 1; at > best; at--) {
    words[at] = ((words[at] as number) + delay) | 0;
  }
  words[best] = ((((words[best - 1] as number) & ~HALF_MAX) | Math.min(sum, HALF_MAX)) + delay) | 0;
  for (let at = best - 1; at > first; at--) {
    words[at] = ((words[at - 1] as number) + delay) | 0;
  }
  return true;
}

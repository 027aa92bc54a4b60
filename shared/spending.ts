/** Spent cost by time, as remembered by isolates and owners. */
import { type Calendar, calendarWindow } from "./calendar.ts";
import { between, type DurationMs, durationMs, type EpochMs, later, NEVER } from "./time.ts";

export interface Spending {
  /** When the last part was admitted. */
  readonly at: EpochMs;
  readonly cost: number;
  /** How much earlier the first part can have been admitted; missing if at the same time. */
  readonly spanMs?: DurationMs;
}

/**
 * Inserts spending in order of time. News may arrive in any order.
 * @param endOf when spending of a given time stops counting. Entries that stop at the same time are joined
 */
export function insert(slots: Spending[], news: Spending, endOf = (at: EpochMs): EpochMs => at): void {
  let place = slots.length;
  while (place > 0 && (slots[place - 1] as Spending).at > news.at) place -= 1;
  const before = place > 0 ? slots[place - 1] : undefined;
  const next = slots[place];
  const end = endOf(news.at);
  if (before !== undefined && endOf(before.at) === end) slots[place - 1] = joined(before, news);
  else if (next !== undefined && endOf(next.at) === end) slots[place] = joined(news, next);
  else slots.splice(place, 0, news);
}

/** Joins two entries and keeps the later time, so nothing is forgotten too early. */
function joined(earlier: Spending, later: Spending): Spending {
  const spanMs = durationMs(spanOf(earlier, later));
  return { at: later.at, cost: earlier.cost + later.cost, ...(spanMs > 0 && { spanMs }) };
}

/**
 * Joins two neighbours: the pair with the smallest cost × time. This keeps entries similar in size, and at
 * any time only about one of them counts for too long.
 * @param end only the oldest `end` entries may be joined, at least 2
 */
export function mergeLeast(slots: Spending[], end: number = slots.length): void {
  let best = 1;
  let least = Number.POSITIVE_INFINITY;
  // Owners run this loop over hundreds of entries for each Ask, so it avoids allocation.
  let before = slots[0] as Spending;
  for (let place = 1; place < end; place += 1) {
    const next = slots[place] as Spending;
    const size = spanOf(before, next) * (before.cost + next.cost);
    if (size < least) {
      best = place;
      least = size;
    }
    before = next;
  }
  slots.splice(best - 1, 2, joined(slots[best - 1] as Spending, slots[best] as Spending));
}

const spanOf = ({ at, spanMs = durationMs(0) }: Spending, later: Spending): number =>
  Math.max(between(at, later.at) + spanMs, later.spanMs ?? 0);

/**
 * One client's spending at one isolate within the last window. If it is inexact, the isolate asks the owner
 * too often, never too rarely.
 */
export class Recent {
  readonly #windowMs: DurationMs;
  readonly #calendar: Calendar | undefined;
  readonly #most: number;
  readonly #keepsUntold: boolean;
  /** Spending older than a window that the owner has not heard of. Oldest first. */
  readonly #untold: Spending[] = [];
  /** Oldest first. */
  readonly #slots: Spending[] = [];
  #sum = 0;
  /** The owner knows all spending up to this time. Later entries are kept separate while there is room. */
  #toldUntil: EpochMs = NEVER;

  /**
   * @param most number of entries, at least 2
   * @param keepsUntold true if spending matters to the owner even after a window
   * @param calendar for calendar windows, in which spending never counts in two windows
   */
  constructor(windowMs: DurationMs, most: number, keepsUntold = false, calendar?: Calendar) {
    this.#windowMs = windowMs;
    this.#calendar = calendar;
    this.#most = most;
    this.#keepsUntold = keepsUntold;
  }

  add(cost: number, now: EpochMs): void {
    this.#forget(now);
    insert(this.#slots, { at: now, cost });
    this.#sum += cost;
    if (this.#slots.length <= this.#most) return;
    const told = this.#slots.findIndex(({ at }) => at > this.#toldUntil);
    mergeLeast(this.#slots, told < 2 ? undefined : told);
  }

  /** The owner has heard of all spending up to this time. */
  told(until: EpochMs): void {
    this.#toldUntil = later(this.#toldUntil, until);
    while (this.#untold.length > 0 && (this.#untold[0] as Spending).at <= until) this.#untold.shift();
  }

  /** The cost spent within the last window. @param from leaves out what was spent before this time */
  used(now: EpochMs, from: EpochMs = NEVER): number {
    this.#forget(now);
    let sum = this.#sum;
    for (const { at, cost } of this.#slots) {
      if (at >= from) break;
      sum -= cost;
    }
    return sum;
  }

  /** The last window's spending and what the owner has not heard of, newest first. */
  list(now: EpochMs): Spending[] {
    this.#forget(now);
    return this.#untold.concat(this.#slots).reverse();
  }

  #forget(now: EpochMs): void {
    const over =
      this.#calendar === undefined ? now - this.#windowMs : calendarWindow(this.#calendar, now).start - 1;
    for (;;) {
      const oldest = this.#slots[0];
      if (oldest === undefined || oldest.at > over) return;
      this.#slots.shift();
      this.#sum -= oldest.cost;
      if (!this.#keepsUntold || oldest.at <= this.#toldUntil) continue;
      this.#untold.push(oldest);
      if (this.#untold.length > this.#most) mergeLeast(this.#untold);
    }
  }
}

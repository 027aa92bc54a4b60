/**
 * The usage that an owner holds for one pair of collectors. It is stored in the account's row, and delivered
 * once a day. While the book is open, collectors know the owner, and fetch a snapshot before they answer a
 * query.
 *
 *               usage                 both collectors have a snapshot
 *    no book ─────────▶ opening ──────────────────────────────────────▶ open ◀─┐ a delivery with usage
 *       ▲                  ▲ usage                                       │  └──┘
 *       └───────────── closing ◀──────────── a day without usage ────────┘
 *
 * An hour has one entry for usage and one for corrections, so a cost never returns to an earlier value. An
 * entry is dropped once both collectors have its cost. A collector adds the difference to the previous
 * snapshot, so a snapshot may be lost, repeated or overtaken.
 */

import type { EpochMs } from "../../../shared/time.ts";
import type { HeldUsageEntry } from "./usage-query.ts";

export interface Book {
  /** The version at which the book was created. */
  readonly id: number;
  /** The time of the last change, or more if there were several changes in one millisecond. */
  readonly version: number;
  readonly state: "opening" | "open" | "closing";
  /** When the next delivery is due. */
  readonly dueAt: EpochMs;
  readonly entries: readonly HeldUsageEntry[];
}

const getNextVersion = (book: Book | undefined, now: EpochMs): number =>
  Math.max(Math.floor(now), (book?.version ?? 0) + 1);

/** Returns a book that can take usage. If collectors do not know of it, a delivery is due at once. */
export function openBook(book: Book | undefined, now: EpochMs): Book {
  if (book !== undefined && book.state !== "closing") {
    return book;
  }
  const version = getNextVersion(book, now);
  return { id: version, version, state: "opening", dueAt: now, entries: [] };
}

/** @param cost is negative for a correction */
export function addToBook(previous: Book | undefined, hour: number, cost: number, now: EpochMs): Book {
  const book = openBook(previous, now);
  const version = getNextVersion(book, now);
  const index = book.entries.findLastIndex(
    ([, entryHour, entryCost]) => entryHour === hour && entryCost > 0 === cost > 0,
  );
  const [id, , before] = book.entries[index] ?? [version, hour, 0];
  const entries = book.entries.toSpliced(index < 0 ? book.entries.length : index, 1, [
    id,
    hour,
    before + cost,
  ]);
  return { ...book, version, entries };
}

/** Returns the book to deliver when its delivery is due. It has to be stored first. */
export const prepareDelivery = (book: Book, now: EpochMs): Book =>
  book.state === "open" && book.entries.length === 0
    ? { ...book, version: getNextVersion(book, now), state: "closing" }
    : book;

/** Returns the book after both collectors have stored the snapshot `sent`, or `undefined` if it is closed. */
export function confirmDelivery(book: Book, sent: Book, dueAt: EpochMs): Book | undefined {
  if (book.id !== sent.id) {
    return book;
  }
  if (book.state === "closing") {
    return undefined;
  }
  const delivered = new Map(sent.entries.map(([id, , cost]) => [id, cost]));
  const entries = book.entries.filter(([id, , cost]) => delivered.get(id) !== cost);
  return { ...book, state: "open", dueAt, entries };
}

/** Returns the cost by hour that a snapshot's entries have gained since an earlier snapshot. */
export function subtractEntries(
  entries: readonly HeldUsageEntry[],
  earlier: readonly HeldUsageEntry[],
): ReadonlyMap<number, number> {
  const counted = new Map(earlier.map(([id, , cost]) => [id, cost]));
  const costs = new Map<number, number>();
  for (const [id, hour, cost] of entries) {
    if (cost !== counted.get(id)) {
      costs.set(hour, (costs.get(hour) ?? 0) + cost - (counted.get(id) ?? 0));
    }
  }
  return costs;
}

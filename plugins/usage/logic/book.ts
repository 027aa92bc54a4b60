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
import { combineSplits, NO_SPLIT, type Split, subtractSplit } from "./split.ts";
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

/** Usage that an owner has recorded, or that a snapshot has gained. */
export type BookedUsage = readonly [cost: number, split?: Split | undefined];

const isCorrection = (cost: number, split: Split = NO_SPLIT): boolean =>
  [cost, ...split].some((one = 0) => one < 0);

/** @param usage no number in it is positive if it is a correction */
export function addToBook(
  previous: Book | undefined,
  hour: number,
  [cost, split]: BookedUsage,
  now: EpochMs,
): Book {
  const book = openBook(previous, now);
  const version = getNextVersion(book, now);
  const index = book.entries.findLastIndex(
    ([, entryHour, ...entry]) => entryHour === hour && isCorrection(...entry) === isCorrection(cost, split),
  );
  const [id, , before, splitBefore] = book.entries[index] ?? [version, hour, 0, NO_SPLIT];
  const sum = combineSplits(splitBefore, split);
  // JSON would turn a missing split into `null`.
  const entry: HeldUsageEntry = sum ? [id, hour, before + cost, sum] : [id, hour, before + cost];
  return {
    ...book,
    version,
    entries: book.entries.toSpliced(index < 0 ? book.entries.length : index, 1, entry),
  };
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
  const delivered = new Set(sent.entries.map(String));
  const entries = book.entries.filter((entry) => !delivered.has(String(entry)));
  return { ...book, state: "open", dueAt, entries };
}

/** Returns the usage by hour that a snapshot's entries have gained since an earlier snapshot. */
export function subtractEntries(
  entries: readonly HeldUsageEntry[],
  earlier: readonly HeldUsageEntry[],
): ReadonlyMap<number, BookedUsage> {
  const counted = new Map(earlier.map((entry) => [entry[0], entry]));
  const gained = new Map<number, BookedUsage>();
  for (const entry of entries) {
    const [id, hour, cost, split] = entry;
    if (String(entry) !== String(counted.get(id))) {
      const [, , countedCost, countedSplit] = counted.get(id) ?? [id, hour, 0, NO_SPLIT];
      const [sum, splitSum] = gained.get(hour) ?? [0, NO_SPLIT];
      gained.set(hour, [
        sum + cost - countedCost,
        combineSplits(splitSum, subtractSplit(split, countedSplit)),
      ]);
    }
  }
  return gained;
}

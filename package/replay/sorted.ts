/**
 * A log in the order of time, however long it is and in whatever order it was written: some logs have the newest first,
 * several files overlap, and servers log a request when it has ended.
 *
 *    entries ──▶ a run, sorted in memory ──full──▶ a temporary file, in blocks ──▶ all runs merged, as often as wanted
 *
 * A run is read only once its time has come, so of a log that is nearly in order one or two are in memory at a time.
 */
import { closeSync, openSync, readSync, rmSync, unlinkSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fail, messageOf } from "../cli/cli.ts";
import type { LogEntry } from "../logs/entry.ts";
import { Packer } from "./packed.ts";

/** Entries that are sorted in memory: some 30 MB. */
const RUN_ENTRIES = 50_000;
/** A log that is nearly in order gets runs this much shorter. Their entries are gone before the garbage collector copies them. */
const SHORTER = 25;
/** Entries that are read at once. */
const BLOCK_ENTRIES = 256;

interface Block {
  readonly at: number;
  readonly offset: number;
  readonly bytes: number;
  readonly count: number;
}

/** Where the merge is in a run. */
interface Cursor {
  readonly run: number;
  readonly blocks: readonly Block[];
  /** The next block to be read. */
  block: number;
  entries: readonly LogEntry[];
  next: number;
  /** The time of the next entry; of one whose first block was not read, too. */
  at: number;
}

export class SortedLog {
  readonly #runEntries: number;
  /** The length at which this run is written. */
  #full: number;
  /** The time in the middle of the run before. */
  #middle = Number.POSITIVE_INFINITY;
  #run: LogEntry[] = [];
  readonly #runs: Block[][] = [];
  readonly #packer = new Packer();
  #file: number | undefined;
  #written = 0;
  count = 0;

  constructor(runEntries = RUN_ENTRIES) {
    this.#runEntries = runEntries;
    this.#full = runEntries;
  }

  add(entry: LogEntry): void {
    this.#run.push(entry);
    this.count += 1;
    if (this.#run.length >= this.#full) this.#write();
  }

  /** All entries by their time; those of one time in the order in which they came. */
  *[Symbol.iterator](): Generator<LogEntry> {
    if (this.#runs.length === 0) {
      yield* inOrder(this.#run);
      return;
    }
    if (this.#run.length > 0) this.#write();
    const cursors = new Cursors(this.#runs.map(cursorOf));
    for (let cursor = cursors.first; cursor !== undefined; cursor = cursors.first) {
      const { second } = cursors;
      // Most of the time one run is alone.
      do {
        if (cursor.next === cursor.entries.length) this.#read(cursor);
        yield cursor.entries[cursor.next] as LogEntry;
        advance(cursor);
      } while (cursor.at !== Number.POSITIVE_INFINITY && (second === undefined || isBefore(cursor, second)));
      cursors.moved();
    }
  }

  /** Frees what it holds. */
  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #write(): void {
    const run: Block[] = [];
    const sorted = inOrder(this.#run);
    for (let from = 0; from < sorted.length; from += BLOCK_ENTRIES) {
      const entries = sorted.slice(from, from + BLOCK_ENTRIES);
      const block = this.#packer.pack(entries);
      const { at } = entries[0] as LogEntry;
      run.push({ at, offset: this.#written, bytes: block.length, count: entries.length });
      this.#append(block);
    }
    // Runs that overlap are in memory together, so there must be few of them.
    const isInOrder = (sorted[0] as LogEntry).at >= this.#middle;
    this.#middle = (sorted[sorted.length >> 1] as LogEntry).at;
    this.#full = isInOrder ? this.#runEntries / SHORTER : this.#runEntries;
    this.#runs.push(run);
    this.#run = [];
  }

  #append(block: Buffer): void {
    this.#file ??= temporaryFile();
    try {
      for (let done = 0; done < block.length; )
        done += writeSync(this.#file, block, done, block.length - done, this.#written + done);
    } catch (error) {
      fail(
        `cannot write to ${tmpdir()}, where a long log is sorted: ${messageOf(error)} (TMPDIR names another folder)`,
      );
    }
    this.#written += block.length;
  }

  #read(cursor: Cursor): void {
    const { offset, bytes, count } = cursor.blocks[cursor.block] as Block;
    const block = Buffer.allocUnsafeSlow(bytes);
    for (let done = 0; done < bytes; )
      done += readSync(this.#file as number, block, done, bytes - done, offset + done);
    cursor.entries = this.#packer.unpack(block, count);
    cursor.block += 1;
    cursor.next = 0;
  }
}

const inOrder = (entries: LogEntry[]): LogEntry[] => entries.sort((a, b) => a.at - b.at);

/** A file without a name: it goes with the process, however that ends. */
function temporaryFile(): number {
  const path = join(tmpdir(), `onecount-replay-${process.pid}-${Date.now()}`);
  try {
    const file = openSync(path, "wx+", 0o600);
    try {
      unlinkSync(path);
    } catch {
      // Windows keeps the name of a file that is open.
      process.once("exit", () => rmSync(path, { force: true }));
    }
    return file;
  } catch (error) {
    return fail(
      `cannot write to ${tmpdir()}, where a long log is sorted: ${messageOf(error)} (TMPDIR names another folder)`,
    );
  }
}

const cursorOf = (blocks: readonly Block[], run: number): Cursor => ({
  ...{ run, blocks, block: 0, entries: [], next: 0 },
  at: blocks[0]?.at ?? Number.POSITIVE_INFINITY,
});

function advance(cursor: Cursor): void {
  cursor.next += 1;
  const entry = cursor.entries[cursor.next] ?? cursor.blocks[cursor.block];
  cursor.at = entry?.at ?? Number.POSITIVE_INFINITY;
}

const isBefore = (a: Cursor, b: Cursor): boolean => a.at < b.at || (a.at === b.at && a.run < b.run);

/** The runs as a heap: the one whose entry comes next is the first. */
class Cursors {
  readonly #heap: Cursor[];

  constructor(cursors: readonly Cursor[]) {
    this.#heap = [...cursors].sort((a, b) => (isBefore(a, b) ? -1 : 1));
  }

  get first(): Cursor | undefined {
    return this.#heap[0];
  }

  /** The one that comes after the first. */
  get second(): Cursor | undefined {
    const [, left, right] = this.#heap;
    return left !== undefined && right !== undefined && isBefore(right, left) ? right : left;
  }

  /** The first one went on, or has come to its end. */
  moved(): void {
    const heap = this.#heap;
    const [first] = heap as [Cursor];
    if (first.at === Number.POSITIVE_INFINITY) {
      const last = heap.pop() as Cursor;
      if (heap.length === 0) return;
      heap[0] = last;
    }
    const cursor = heap[0] as Cursor;
    for (let at = 0; ; ) {
      let child = 2 * at + 1;
      const [left, right] = [heap[child], heap[child + 1]];
      if (left === undefined) break;
      if (right !== undefined && isBefore(right, left)) child += 1;
      const smaller = heap[child] as Cursor;
      if (!isBefore(smaller, cursor)) break;
      heap[at] = smaller;
      heap[child] = cursor;
      at = child;
    }
  }
}

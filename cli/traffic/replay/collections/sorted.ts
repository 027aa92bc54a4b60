/**
 * Sorts a log of any size by time, with an external merge sort. Logs are often out of order: some list the
 * newest entry first, files overlap, and servers log a request when it ends.
 *
 *     entries ──▶ a run, sorted in memory ──full──▶ a temporary file, in blocks ──▶ merge all runs, on each iteration
 *
 * A run is only read when the merge reaches its first entry. So for a nearly sorted log, only one or two runs
 * are in memory at a time.
 */
import { closeSync, openSync, readSync, rmSync, unlinkSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import TinyQueue from "tinyqueue";
import { fail, getErrorMessage } from "../../../terminal/run.ts";
import type { LogEntry } from "../../logs/entry.ts";
import { EntryPacker } from "./packed.ts";

/** The number of entries that are sorted in memory, about 30 MB. */
const RUN_ENTRIES = 50_000;
/**
 * A nearly sorted log uses runs that are shorter by this factor. Their entries are freed before the garbage
 * collector has to copy them.
 */
const SORTED_RUN_DIVISOR = 25;
/** The number of entries that are read at once. */
const BLOCK_ENTRIES = 256;

interface Block {
  readonly at: number;
  readonly offset: number;
  readonly bytes: number;
  readonly count: number;
}

/** The position of the merge in one run. */
interface Cursor {
  readonly run: number;
  readonly blocks: readonly Block[];
  /** The next block to be read. */
  block: number;
  entries: readonly LogEntry[];
  next: number;
  /** The time of the next entry. It is known even before that entry's block is read. */
  at: number;
}

export class SortedLog {
  readonly #runEntries: number;
  /** The length at which the current run is written to the file. */
  #flushAt: number;
  /** The median time of the previous run. */
  #previousMedian = Number.POSITIVE_INFINITY;
  #run: LogEntry[] = [];
  readonly #runs: Block[][] = [];
  readonly #packer = new EntryPacker();
  #file: number | undefined;
  #bytesWritten = 0;
  count = 0;

  constructor(runEntries = RUN_ENTRIES) {
    this.#runEntries = runEntries;
    this.#flushAt = runEntries;
  }

  add(entry: LogEntry): void {
    this.#run.push(entry);
    this.count += 1;
    if (this.#run.length >= this.#flushAt) {
      this.#flushRun();
    }
  }

  /** Yields all entries by time. Entries with the same time keep their input order. */
  *[Symbol.iterator](): Generator<LogEntry> {
    if (this.#runs.length === 0) {
      yield* sortByTime(this.#run);
      return;
    }
    if (this.#run.length > 0) {
      this.#flushRun();
    }
    const cursors = new TinyQueue(this.#runs.map(createCursor), compareCursors);
    for (let cursor = cursors.pop(); cursor !== undefined; cursor = cursors.pop()) {
      const second = cursors.peek();
      // Usually no other run overlaps, so stay in this run without updating the heap.
      do {
        if (cursor.next === cursor.entries.length) {
          this.#readBlock(cursor);
        }
        yield cursor.entries[cursor.next] as LogEntry;
        advance(cursor);
      } while (
        cursor.at !== Number.POSITIVE_INFINITY &&
        (second === undefined || compareCursors(cursor, second) < 0)
      );
      if (cursor.at !== Number.POSITIVE_INFINITY) {
        cursors.push(cursor);
      }
    }
  }

  /** Closes the temporary file. */
  close(): void {
    if (this.#file !== undefined) {
      closeSync(this.#file);
    }
    this.#file = undefined;
  }

  #flushRun(): void {
    const run: Block[] = [];
    const sorted = sortByTime(this.#run);
    for (let from = 0; from < sorted.length; from += BLOCK_ENTRIES) {
      const entries = sorted.slice(from, from + BLOCK_ENTRIES);
      const block = this.#packer.pack(entries);
      const { at } = entries[0] as LogEntry;
      run.push({ at, offset: this.#bytesWritten, bytes: block.length, count: entries.length });
      this.#append(block);
    }
    // Runs that overlap are in memory together, so there must be few of them.
    const isInOrder = (sorted[0] as LogEntry).at >= this.#previousMedian;
    this.#previousMedian = (sorted[sorted.length >> 1] as LogEntry).at;
    this.#flushAt = isInOrder ? this.#runEntries / SORTED_RUN_DIVISOR : this.#runEntries;
    this.#runs.push(run);
    this.#run = [];
  }

  #append(block: Buffer): void {
    this.#file ??= openTemporaryFile();
    try {
      for (let done = 0; done < block.length;) {
        done += writeSync(this.#file, block, done, block.length - done, this.#bytesWritten + done);
      }
    } catch (error) {
      fail(
        `cannot write a temporary file to ${tmpdir()}: ${getErrorMessage(error)} (set TMPDIR to use another directory)`,
      );
    }
    this.#bytesWritten += block.length;
  }

  #readBlock(cursor: Cursor): void {
    const { offset, bytes, count } = cursor.blocks[cursor.block] as Block;
    const block = Buffer.allocUnsafeSlow(bytes);
    for (let done = 0; done < bytes;) {
      done += readSync(this.#file as number, block, done, bytes - done, offset + done);
    }
    cursor.entries = this.#packer.unpack(block, count);
    cursor.block += 1;
    cursor.next = 0;
  }
}

const sortByTime = (entries: LogEntry[]): LogEntry[] => entries.sort((a, b) => a.at - b.at);

/** Opens a temporary file and unlinks it, so that it disappears however the process ends. */
function openTemporaryFile(): number {
  const path = join(tmpdir(), `onecount-replay-${process.pid}-${Date.now()}`);
  try {
    const file = openSync(path, "wx+", 0o600);
    try {
      unlinkSync(path);
    } catch {
      // Windows cannot unlink an open file.
      process.once("exit", () => rmSync(path, { force: true }));
    }
    return file;
  } catch (error) {
    return fail(
      `cannot write a temporary file to ${tmpdir()}: ${getErrorMessage(error)} (set TMPDIR to use another directory)`,
    );
  }
}

const createCursor = (blocks: readonly Block[], run: number): Cursor => ({
  run,
  blocks,
  block: 0,
  entries: [],
  next: 0,
  at: blocks[0]?.at ?? Number.POSITIVE_INFINITY,
});

function advance(cursor: Cursor): void {
  cursor.next += 1;
  const entry = cursor.entries[cursor.next] ?? cursor.blocks[cursor.block];
  cursor.at = entry?.at ?? Number.POSITIVE_INFINITY;
}

const compareCursors = (a: Cursor, b: Cursor): number => a.at - b.at || a.run - b.run;

/**
 * Entries of a log as bytes, as they are kept in a temporary file:
 *
 *    block:  the times │ for each entry, a place for each of its values │ the block's own values, as JSON
 *
 * Agents, paths and headers are most of a log's text, and repeat. A value that comes up twice in a block stays in memory from
 * then on, while there is room, and is never written or parsed again. Its place is positive; a block's own are negative.
 */
import type { EpochMs } from "../../shared/time.ts";
import type { LogEntry } from "../logs/entry.ts";
import type { Writable } from "../logs/line-kind.ts";
import type { LoggedRequest } from "../logs/request-line.ts";

/** Values that stay in memory: some 10 MB. */
const KEPT_MAX = 30_000;
/** Values of an entry beside its time. */
const VALUES = 11;
const TIME_BYTES = 8;
const ENTRY_BYTES = TIME_BYTES + 4 * VALUES;
/** The place of `undefined`. */
const NONE = 0;

export class Packer {
  readonly #kept: unknown[] = [undefined];
  readonly #places = new Map<unknown, number>();
  readonly #keptMax: number;

  constructor(keptMax = KEPT_MAX) {
    this.#keptMax = keptMax;
  }

  pack(entries: readonly LogEntry[]): Buffer {
    const numbers = Buffer.from(new ArrayBuffer(entries.length * ENTRY_BYTES));
    const { times, places } = columnsOf(numbers, entries.length);
    const own = new Map<unknown, number>();
    let next = 0;
    const put = (value: unknown): void => {
      places[next++] = value === undefined ? NONE : (this.#places.get(value) ?? this.#place(value, own));
    };
    entries.forEach((entry, index) => {
      times[index] = entry.at;
      put(entry.request.method);
      put(entry.request.target);
      put(entry.request.changed);
      put(entry.wholeSecond);
      put(entry.client);
      put(entry.status);
      put(entry.userAgent);
      put(entry.headers);
      put(entry.host);
      put(entry.country);
      put(entry.pop);
    });
    return Buffer.concat([numbers, Buffer.from(JSON.stringify([...own.keys()]))]);
  }

  /** @param block begins at a multiple of 8 in its memory */
  unpack(block: Buffer, count: number): readonly LogEntry[] {
    const { times, places } = columnsOf(block, count);
    const own: readonly unknown[] = JSON.parse(block.toString("utf8", count * ENTRY_BYTES));
    const kept = this.#kept;
    let next = 0;
    const take = <T>(): T => {
      const place = places[next++] as number;
      return (place < 0 ? own[~place] : kept[place]) as T;
    };
    const entries: LogEntry[] = [];
    for (let index = 0; index < count; index++) {
      const request: Writable<LoggedRequest> = { method: take(), target: take() };
      const changed = take<LoggedRequest["changed"]>();
      if (changed !== undefined) request.changed = changed;
      const at = times[index] as EpochMs;
      entries.push({
        at,
        request,
        wholeSecond: take(),
        client: take(),
        status: take(),
        userAgent: take(),
        headers: take(),
        host: take(),
        country: take(),
        pop: take(),
      });
    }
    return entries;
  }

  #place(value: unknown, own: Map<unknown, number>): number {
    const known = own.get(value);
    if (known === undefined) {
      own.set(value, ~own.size);
      return -own.size;
    }
    if (this.#places.size >= this.#keptMax) return known;
    this.#places.set(value, this.#kept.length);
    return this.#kept.push(value) - 1;
  }
}

const columnsOf = (
  { buffer, byteOffset }: Buffer,
  count: number,
): { times: Float64Array; places: Int32Array } => ({
  times: new Float64Array(buffer, byteOffset, count),
  places: new Int32Array(buffer, byteOffset + count * TIME_BYTES, count * VALUES),
});

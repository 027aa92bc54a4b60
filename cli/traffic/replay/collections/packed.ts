/**
 * Encodes log entries for a temporary file:
 *
 *     block:  the times │ for each entry, an index for each of its values │ the block's own values, as JSON
 *
 * User agents, paths and headers are most of a log's text, and they repeat. A value that occurs twice in a
 * block is added to an in-memory dictionary while that has space, and is never written or parsed again.
 * Dictionary indexes are positive, and the indexes of a block's own values are negative.
 */
import type { EpochMs } from "../../../../shared/time.ts";
import type { LogEntry } from "../../logs/entry.ts";
import type { LoggedRequest } from "../../logs/fields/request-line.ts";
import type { Writable } from "../../logs/formats/line-format.ts";

/** The maximum number of values in the dictionary, about 10 MB. */
const DICTIONARY_MAX = 30_000;
/** The number of values in an entry, not counting its time. */
const VALUES_PER_ENTRY = 11;
const TIME_BYTES = 8;
const ENTRY_BYTES = TIME_BYTES + 4 * VALUES_PER_ENTRY;
/** The index that stands for `undefined`. */
const UNDEFINED_INDEX = 0;

export class EntryPacker {
  readonly #dictionary: unknown[] = [undefined];
  readonly #indexes = new Map<unknown, number>();
  readonly #dictionaryMax: number;

  constructor(dictionaryMax = DICTIONARY_MAX) {
    this.#dictionaryMax = dictionaryMax;
  }

  pack(entries: readonly LogEntry[]): Buffer {
    const numbers = Buffer.from(new ArrayBuffer(entries.length * ENTRY_BYTES));
    const { times, places: indexes } = getColumns(numbers, entries.length);
    const blockValues = new Map<unknown, number>();
    let next = 0;
    // Most values are the same as in the previous entry, which saves the lookup.
    const previous = new Array<unknown>(VALUES_PER_ENTRY).fill(undefined);
    const put = (value: unknown): void => {
      const column = next % VALUES_PER_ENTRY;
      if (value === undefined) {
        indexes[next] = UNDEFINED_INDEX;
      } else if (value === previous[column]) {
        indexes[next] = indexes[next - VALUES_PER_ENTRY] as number;
      } else {
        indexes[next] = this.#indexes.get(value) ?? this.#intern(value, blockValues);
      }
      previous[column] = value;
      next += 1;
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
    return Buffer.concat([numbers, Buffer.from(JSON.stringify([...blockValues.keys()]))]);
  }

  /** @param block must start at a multiple of 8 bytes in its underlying buffer */
  unpack(block: Buffer, count: number): readonly LogEntry[] {
    const { times, places: indexes } = getColumns(block, count);
    const blockValues: readonly unknown[] = JSON.parse(block.toString("utf8", count * ENTRY_BYTES));
    const dictionary = this.#dictionary;
    let next = 0;
    const take = <T>(): T => {
      const valueIndex = indexes[next++] as number;
      return (valueIndex < 0 ? blockValues[~valueIndex] : dictionary[valueIndex]) as T;
    };
    const entries: LogEntry[] = [];
    for (let index = 0; index < count; index++) {
      const request: Writable<LoggedRequest> = { method: take(), target: take() };
      const changed = take<LoggedRequest["changed"]>();
      if (changed !== undefined) {
        request.changed = changed;
      }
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

  #intern(value: unknown, blockValues: Map<unknown, number>): number {
    const known = blockValues.get(value);
    if (known === undefined) {
      blockValues.set(value, ~blockValues.size);
      return -blockValues.size;
    }
    if (this.#indexes.size >= this.#dictionaryMax) {
      return known;
    }
    this.#indexes.set(value, this.#dictionary.length);
    return this.#dictionary.push(value) - 1;
  }
}

const getColumns = (
  { buffer, byteOffset }: Buffer,
  count: number,
): { times: Float64Array; places: Int32Array } => ({
  times: new Float64Array(buffer, byteOffset, count),
  places: new Int32Array(buffer, byteOffset + count * TIME_BYTES, count * VALUES_PER_ENTRY),
});

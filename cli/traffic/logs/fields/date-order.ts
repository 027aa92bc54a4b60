/**
 * Finds out whether a log's dates have the day or the month first. Entries from 03/11/2026 wait until a date such as
 * 23/11/2026 shows the order. That can take twelve days of requests, so they wait in temporary files.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { deserialize, serialize } from "node:v8";
import { type DateOrder, findOnlyOrder, selectTime } from "../../../terminal/dates.ts";
import { fail, getErrorMessage } from "../../../terminal/run.ts";
import { formatInputName } from "../../../terminal/text.ts";
import { EXAMPLE_CHARS_MAX } from "../bounds.ts";
import type { LogEntry } from "../entry.ts";
import type { ParseResult } from "../formats/line-format.ts";
import { AMBIGUOUS_DATE } from "./log-time.ts";

export type ParsedLine<Result = ParseResult> = readonly [parsed: Result, line: string, lineNumber: number];

export class DateOrderResolver {
  readonly #path: string;
  #known: { readonly order: DateOrder; readonly lineNumber: number } | undefined;
  #waiting: ParsedLine<LogEntry>[] = [];
  readonly #files: string[] = [];
  #folder: string | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Keeps an entry for `release` if its time depends on the order, and returns whether it did. Exits if the log has both orders. */
  hold(entry: LogEntry, line: string, lineNumber: number): boolean {
    if (entry.readings === undefined) {
      return false;
    }

    const order = findOnlyOrder(entry.readings);
    if (order !== undefined) {
      this.#known ??= { order, lineNumber };
      if (order !== this.#known.order) {
        fail(
          `${formatInputName(this.#path)} has dates with the day first and with the month first, on lines ${this.#known.lineNumber} and ${lineNumber}. Write them as 2026-01-12`,
        );
      }
    }
    this.#waiting.push([entry, line.slice(0, EXAMPLE_CHARS_MAX + 1), lineNumber]);
    return true;
  }

  /** Yields the entries in batches, once the order is known. If the log ends before that, it yields the reason to skip each. */
  *release(isLast: boolean): Generator<readonly ParsedLine[]> {
    const waiting = this.#waiting;
    this.#waiting = [];
    if (this.#known === undefined && !isLast) {
      this.#store(waiting);
      return;
    }

    for (const file of this.#files.splice(0)) {
      yield this.#resolve(deserialize(readFileSync(file)));
    }
    yield this.#resolve(waiting);
  }

  close(): void {
    if (this.#folder !== undefined) {
      rmSync(this.#folder, { recursive: true, force: true });
    }
  }

  #resolve(batch: readonly ParsedLine<LogEntry>[]): readonly ParsedLine[] {
    return batch.map(([{ readings, ...entry }, line, lineNumber]) => {
      const at = readings && selectTime(readings, this.#known?.order);
      return [at === undefined ? AMBIGUOUS_DATE : { ...entry, at }, line, lineNumber];
    });
  }

  #store(batch: readonly ParsedLine<LogEntry>[]): void {
    if (batch.length === 0) {
      return;
    }

    try {
      this.#folder ??= mkdtempSync(join(tmpdir(), "onecount-dates-"));
      const file = join(this.#folder, String(this.#files.length));
      writeFileSync(file, serialize(batch));
      this.#files.push(file);
    } catch (error) {
      fail(
        `cannot write a temporary file in ${tmpdir()}: ${getErrorMessage(error)}. Set TMPDIR to another folder`,
      );
    }
  }
}

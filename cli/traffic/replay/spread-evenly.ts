/**
 * Assigns times to requests that are logged with a resolution of one second. They are spread evenly over that
 * second, in log order.
 */
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import type { LogEntry } from "../logs/entry.ts";

/**
 * The maximum number of requests of one second that are buffered together, about 30 MB. Further requests of
 * that second start a new batch.
 */
const BATCH_MAX = 50_000;

export function* spreadEvenly(log: Iterable<LogEntry>): Generator<readonly [LogEntry, at: EpochMs]> {
  let batch: LogEntry[] = [];
  for (const entry of log) {
    const first = batch[0];
    if (first !== undefined && (first.at !== entry.at || batch.length === BATCH_MAX)) {
      for (let index = 0; index < batch.length; index++) {
        yield withSpreadTime(batch, index);
      }
      batch = [];
    }
    if (entry.wholeSecond) {
      batch.push(entry);
    } else {
      yield [entry, entry.at];
    }
  }
  for (let index = 0; index < batch.length; index++) {
    yield withSpreadTime(batch, index);
  }
}

function withSpreadTime(entries: readonly LogEntry[], index: number): readonly [LogEntry, at: EpochMs] {
  const entry = entries[index] as LogEntry;
  return [entry, epochMs(entry.at + Math.floor((1_000 * (index + 0.5)) / entries.length))];
}

/** When requests came of which a log tells no more than the second: evenly spread over it, in the log's order. */
import { type EpochMs, epochMs } from "../../shared/time.ts";
import type { LogEntry } from "../logs/entry.ts";

/** Requests of one second that are looked at together: some 30 MB. What comes after them has the end of the second. */
const TOGETHER_MAX = 50_000;

export function* evenly(log: Iterable<LogEntry>): Generator<readonly [LogEntry, at: EpochMs]> {
  let together: LogEntry[] = [];
  for (const entry of log) {
    const first = together[0];
    if (first !== undefined && (first.at !== entry.at || together.length === TOGETHER_MAX)) {
      for (let index = 0; index < together.length; index++) yield placed(together, index);
      together = [];
    }
    if (entry.wholeSecond) together.push(entry);
    else yield [entry, entry.at];
  }
  for (let index = 0; index < together.length; index++) yield placed(together, index);
}

function placed(entries: readonly LogEntry[], index: number): readonly [LogEntry, at: EpochMs] {
  const entry = entries[index] as LogEntry;
  return [entry, epochMs(entry.at + Math.floor((1_000 * (index + 0.5)) / entries.length))];
}

/** Assigns a time and a POP to each request of a log. The same options give the same schedule on every machine. */

import type { LogEntry } from "../../cli/traffic/logs/entry.ts";
import { drawBelow, type Random, seededRandom, seedFor, shuffled } from "../tools/random.ts";

export interface ScheduledRequest {
  readonly entry: LogEntry;
  /** The request's index in the sorted log. */
  readonly number: number;
  /** The time since the first request. */
  readonly atMs: number;
  /** The index of the POP. */
  readonly pop: number;
}

export interface ScheduleOptions {
  readonly seed: number;
  /** The most POPs that one client uses. */
  readonly spread: number;
  /** The total number of POPs. */
  readonly pops: number;
}

/** @param entries sorted by time */
export function schedule(entries: readonly LogEntry[], options: ScheduleOptions): ScheduledRequest[] {
  const times = spreadTimes(entries, seededRandom(seedFor(options.seed, "times")));
  const choosePop = createPopChooser(options);
  const start = times.reduce((earliest, time) => Math.min(earliest, time), times[0] ?? 0);
  const planned = entries.map((entry, number) => ({
    entry,
    number,
    atMs: (times[number] ?? start) - start,
    pop: choosePop(entry.client),
  }));
  // A random time can overtake a precise timestamp in the same second.
  return planned.sort((a, b) => a.atMs - b.atMs);
}

/**
 * Gives requests with timestamps in whole seconds a random time within their second, in the log's order. More precise
 * timestamps are kept.
 */
function spreadTimes(entries: readonly LogEntry[], random: Random): number[] {
  const times: number[] = [];
  let index = 0;
  while (index < entries.length) {
    const first = entries[index];
    if (first === undefined) {
      break;
    }
    let end = index;
    while (entries[end]?.at === first.at && entries[end]?.wholeSecond === first.wholeSecond) {
      end++;
    }
    const offsets = Array.from({ length: end - index }, () => (first.wholeSecond ? random() * 1_000 : 0));
    for (const offset of offsets.sort((a, b) => a - b)) {
      times.push(first.at + offset);
    }
    index = end;
  }
  return times;
}

/** Draws a set of POPs for each client, and one of those for each request. */
function createPopChooser(options: ScheduleOptions): (client: string) => number {
  const all = Array.from({ length: options.pops }, (_, index) => index);
  const known = new Map<string, { readonly pops: readonly number[]; readonly random: Random }>();
  return (client) => {
    const chosen = known.getOrInsertComputed(client, () => {
      const random = seededRandom(seedFor(options.seed, client));
      return { pops: shuffled(all, random).slice(0, options.spread), random };
    });
    return chosen.pops[drawBelow(chosen.random, chosen.pops.length)] ?? 0;
  };
}

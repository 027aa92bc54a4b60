import { OTHERS } from "./logic/others.ts";
import { USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import { combineSplits, type Split } from "./logic/split.ts";
import type { UsageResultRow } from "./logic/usage-query.ts";

/** The usage of one client. Lists of sums are sorted by key, so two lists can be merged in one pass. */
export type ClientUsageSum = readonly [
  key: string,
  admitted: number,
  denied: number,
  label: string | null,
  split?: Split | undefined,
];

/**
 * Thrown if a query would take too long, or if its result would need more memory than a Durable Object has, or than an
 * isolate has that queries both collectors.
 */
export class ResultTooLargeError extends Error {}

/**
 * Merges two sorted lists, adding the counts of equal keys.
 * @param later its labels take precedence
 */
export function mergeSums(
  earlier: readonly ClientUsageSum[],
  later: readonly ClientUsageSum[],
): readonly ClientUsageSum[] {
  if (earlier.length === 0) {
    return later;
  }
  const sums: ClientUsageSum[] = [];
  let index = 0;
  for (const sum of later) {
    const [key, admitted, denied, label, split] = sum;
    let before = earlier[index];
    for (; before !== undefined && before[0] < key; before = earlier[index]) {
      sums.push(before);
      index += 1;
    }
    if (before?.[0] === key) {
      const [, admittedBefore, deniedBefore, labelBefore, splitBefore] = before;
      sums.push([
        key,
        admittedBefore + admitted,
        deniedBefore + denied,
        label ?? labelBefore,
        combineSplits(splitBefore, split),
      ]);
      index += 1;
    } else {
      sums.push(sum);
    }
  }
  for (; index < earlier.length; index += 1) {
    sums.push(earlier[index] as ClientUsageSum);
  }
  return sums;
}

export const rankSum = (sum: ClientUsageSum): number => sum[1] + sum[2];

/**
 * If there are more clients than one query result can hold, keeps those with the most usage and adds up all
 * others in one entry.
 * @param known clients that win a tie
 */
export function keepTopClients(
  sums: readonly ClientUsageSum[],
  known: ReadonlySet<string> = new Set(),
): readonly ClientUsageSum[] {
  if (sums.length <= USAGE_RESULT_ROWS_MAX) {
    return sums;
  }
  // Sorting the bare numbers is several times faster than sorting the sums.
  const ranks = Float64Array.from(sums, (sum) => rankSum(sum) + (known.has(sum[0]) ? 0.5 : 0));
  const dropped = ranks.toSorted().subarray(0, sums.length - USAGE_RESULT_ROWS_MAX + 1);
  const threshold = dropped.at(-1) as number;
  let tiesToDrop = dropped.length - dropped.indexOf(threshold);

  const kept: ClientUsageSum[] = [];
  let [admitted, denied] = [0, 0];
  for (const [index, sum] of sums.entries()) {
    const rank = ranks[index] as number;
    const isDroppedTie = rank === threshold && tiesToDrop > 0;
    if (rank >= threshold && !isDroppedTie) {
      kept.push(sum);
      continue;
    }
    tiesToDrop -= Number(isDroppedTie);
    [admitted, denied] = [admitted + sum[1], denied + sum[2]];
  }
  return mergeSums(kept, [[OTHERS, admitted, denied, null]]);
}

/** While a period is added up, only its top clients stay in memory once it has more than this many. */
const PERIOD_CLIENTS_MAX = 2 * USAGE_RESULT_ROWS_MAX;

/** The result of a query while it is read. A single period keeps its top clients, and several must fit whole. */
export class PeriodSums {
  readonly #periods = new Map<number, readonly ClientUsageSum[]>();
  #size = 0;

  /** Throws `ResultTooLargeError` if the result has become too large. */
  add(period: number, sums: readonly ClientUsageSum[]): void {
    if (sums.length === 0) {
      return;
    }

    const before = this.#periods.get(period) ?? [];
    const merged = mergeSums(before, sums);
    const kept = merged.length > PERIOD_CLIENTS_MAX ? keepTopClients(merged) : merged;
    this.#size += kept.length - before.length;
    this.#periods.set(period, kept);
    if (this.#periods.size > 1 && this.#size > USAGE_RESULT_ROWS_MAX) {
      throw new ResultTooLargeError();
    }
  }

  /** The rows are sorted by time and key. */
  toRows(): readonly UsageResultRow[] {
    return [...this.#periods]
      .sort(([a], [b]) => a - b)
      .flatMap(([at, sums]) =>
        keepTopClients(sums).map(([key, ...rest]): UsageResultRow => [key, at, ...rest]),
      );
  }
}

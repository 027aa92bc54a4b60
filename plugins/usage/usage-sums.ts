import { OTHERS } from "./logic/others.ts";
import { USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import { combineSplits, type Split } from "./logic/split.ts";

/** The usage of one client. Lists of sums are sorted by key, so two lists can be merged in one pass. */
export type ClientUsageSum = readonly [
  key: string,
  admitted: number,
  denied: number,
  label: string | null,
  split?: Split | undefined,
];

/**
 * Thrown if a query result would need more memory than a Durable Object has, or than an isolate has that
 * queries both collectors.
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
  const getRank = ([key, admitted, denied]: ClientUsageSum): number =>
    admitted + denied + (known.has(key) ? 0.5 : 0);
  const smallest = new Set(
    [...sums].sort((a, b) => getRank(a) - getRank(b)).slice(0, sums.length - USAGE_RESULT_ROWS_MAX + 1),
  );
  let [admitted, denied] = [0, 0];
  for (const [, sumAdmitted, sumDenied] of smallest) {
    [admitted, denied] = [admitted + sumAdmitted, denied + sumDenied];
  }
  return mergeSums(
    sums.filter((sum) => !smallest.has(sum)),
    [[OTHERS, admitted, denied, null]],
  );
}

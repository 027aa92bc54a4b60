/**
 * Combines the rows of the two collectors. Each counts a usage part at most once, so the lower number lacks parts.
 * They can lack parts of different hours, so the higher sum of a day or a month can be too low as well.
 */

import { OTHERS } from "./logic/others.ts";
import { combineSplits, hasFigures, NO_SPLIT, subtractSplit } from "./logic/split.ts";
import type { HourChecksums, UsageQuery, UsageResultRow } from "./logic/usage-query.ts";
import { getPeriodStart } from "./utc-periods.ts";

export type Rows = readonly UsageResultRow[];

export const sumRows = (rows: Rows): number =>
  rows.reduce((sum, [, , admitted, denied]) => sum + admitted + denied, 0);

/** Returns each client's higher numbers in each period, and the periods on which the collectors disagree. */
export function mergeRows(
  first: Rows,
  second: Rows,
): { readonly rows: Rows; readonly differing: readonly number[] } {
  const periods = new Map<number, [UsageResultRow[], UsageResultRow[]]>();
  for (const [side, rows] of [first, second].entries()) {
    for (const row of rows) {
      const pair = periods.get(row[1]) ?? [[], []];
      pair[side]?.push(row);
      periods.set(row[1], pair);
    }
  }
  const differing: number[] = [];
  const rows = [...periods]
    .sort(([a], [b]) => a - b)
    .flatMap(([at, pair]) => {
      const merged = mergePeriod(...pair);
      if (pair.some((own) => sumRows(own) !== sumRows(merged))) {
        differing.push(at);
      }
      return merged;
    });
  return { rows, differing };
}

function mergePeriod(first: Rows, second: Rows): Rows {
  const all = [...first, ...second];
  // With too many clients, each collector may have grouped different ones under OTHERS.
  if (all.some(([key]) => key === OTHERS)) {
    return sumRows(second) > sumRows(first) ? second : first;
  }
  return combineRows(all, "hour", Math.max);
}

/** Returns one row for each client and period. By default it has the sums. */
export function combineRows(
  rows: Rows,
  by: UsageQuery["by"],
  combine: (a: number, b: number) => number = (a, b) => a + b,
): Rows {
  const combined = new Map<string, UsageResultRow>();
  for (const [key, hour, admitted, denied, label, split] of rows) {
    const at = getPeriodStart(hour, by);
    const name = `${at} ${key}`;
    const other = combined.get(name);
    const [, , otherAdmitted = 0, otherDenied = 0, otherLabel = null] = other ?? [];
    combined.set(name, [
      key,
      at,
      combine(admitted, otherAdmitted),
      combine(denied, otherDenied),
      label ?? otherLabel,
      other ? combineSplits(split, other[5], combine) : split,
    ]);
  }
  return [...combined.values()];
}

/** Replaces some hours in a collector's sums with the merged rows of those hours. */
export function replaceHours(sums: Rows, own: Rows, merged: Rows, by: UsageQuery["by"]): Rows {
  const removed = own.map(
    ([key, at, admitted, denied, , split]): UsageResultRow => [
      key,
      at,
      -admitted,
      -denied,
      null,
      subtractSplit(NO_SPLIT, split),
    ],
  );
  // A number is negative if the sums have the client under OTHERS.
  const rows = combineRows([...merged, ...removed, ...sums], by).map(
    (row): UsageResultRow => (row[2] < 0 || row[3] < 0 ? [OTHERS, row[1], row[2], row[3], null] : row),
  );
  return combineRows(rows, by).filter(
    ([, , admitted, denied, , split]) => admitted + denied > 0 || hasFigures(split),
  );
}

/** Returns the hours in ascending order. */
export const listDifferingHours = (first: HourChecksums, second: HourChecksums): readonly number[] =>
  Object.keys({ ...first, ...second })
    .map(Number)
    .filter((hour) => (first[hour] ?? 0) !== (second[hour] ?? 0));

/**
 * Reads the overview of a month that has too many rows for a report: the days of its busiest clients, and the rest of
 * each day under OTHERS. All of these figures are exact. Only the choice of the clients is approximate.
 */

import { HOURS_PER_DAY, selectClients, selectTotals, sumRow, toDay, toDayRows } from "./day-rows.ts";
import { OTHERS } from "./logic/others.ts";
import type { UsageQuery, UsageResultRow } from "./logic/usage-query.ts";
import type { Steps } from "./steps.ts";
import type { ScanSource } from "./usage-scan.ts";
import { type ClientUsageSum, mergeSums, rankSum } from "./usage-sums.ts";

/** The overview has this many clients of the month's sums, and of each day that is not part of them. */
const OVERVIEW_CLIENTS = 500;

/** The query begins with a month, and ends within it. Its last day counts whole. */
export function* readOverview(
  source: ScanSource,
  { from, to }: UsageQuery,
): Steps<readonly UsageResultRow[]> {
  const days = Array.from({ length: toDay(to - 1) - toDay(from) + 1 }, (_, index) => toDay(from) + index);
  const keys = yield* listBusiestClients(source, from, days);

  const rows: UsageResultRow[] = [];
  for (const day of days) {
    for (const [key, ...figures] of readDay(source, day, keys)) {
      rows.push([key, day * HOURS_PER_DAY, ...figures]);
    }
    yield;
  }
  return rows;
}

const listTop = (sums: readonly ClientUsageSum[]): readonly string[] =>
  sums
    .toSorted((a, b) => rankSum(b) - rankSum(a))
    .slice(0, OVERVIEW_CLIENTS)
    .map(([key]) => key);

const sumUnflushed = ({ ledger }: ScanSource, day: number): readonly ClientUsageSum[] =>
  toDayRows([...ledger.pending].filter(({ hour }) => toDay(hour) === day)).map(sumRow);

function* listBusiestClients(
  source: ScanSource,
  month: number,
  days: readonly number[],
): Steps<ReadonlySet<string>> {
  const { months, firstUnsummedDay } = source.days;
  const monthSums = months.read(month);
  const keys = [...listTop(monthSums ?? [])];

  const query = "SELECT key FROM usage WHERE day = ? ORDER BY admitted + denied DESC, key LIMIT ?";
  for (const day of days.filter((each) => monthSums === undefined || each >= firstUnsummedDay)) {
    yield;
    const stored = Array.from(source.database.exec(query, day, OVERVIEW_CLIENTS), ({ key }) => String(key));
    keys.push(...stored, ...listTop(sumUnflushed(source, day)));
  }
  return new Set(keys.filter((key) => key !== OTHERS));
}

function readDay(source: ScanSource, day: number, keys: ReadonlySet<string>): readonly ClientUsageSum[] {
  const { database, days } = source;
  const unflushed = sumUnflushed(source, day);
  const listed = mergeSums(
    selectClients(database, day, [...keys]).map(sumRow),
    unflushed.filter(([key]) => keys.has(key)),
  );

  const totals = day < days.firstUnsummedDay ? days.checksums.loadTotals(day) : selectTotals(database, day);
  const getRest = (figure: 1 | 2): number => {
    const add = (total: number, sum: ClientUsageSum): number => total + sum[figure];
    return unflushed.reduce(add, totals[figure - 1] as number) - listed.reduce(add, 0);
  };
  const [admitted, denied] = [getRest(1), getRest(2)];
  return admitted + denied > 0 ? [...listed, [OTHERS, admitted, denied, null]] : listed;
}

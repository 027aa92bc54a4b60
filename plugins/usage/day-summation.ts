/**
 * Adds a completed day to the sums of its month, in steps. The steps collect the day's sums in a draft, and the last
 * one adds the draft to the month:
 *
 *     usage ──a step──▶ draft, with the progress in `usage_state` ──the last step──▶ month
 *
 * Until then the month is unchanged. So a report, or version 0.12.0 after a rollback, sees a day that has not been added.
 */

import type { Database } from "./database.ts";
import { type DayTotals, HOURS_PER_DAY, selectRows, selectTotals, sumRow } from "./day-rows.ts";
import { OTHERS } from "./logic/others.ts";
import { USAGE_RESULT_ROWS_MAX } from "./logic/parts.ts";
import { ALL_KEYS, type HourChecksums } from "./logic/usage-query.ts";
import { addToChecksums, type UsageChecksums } from "./usage-checksums.ts";
import type { UsageMonths } from "./usage-months.ts";
import { type ClientUsageSum, mergeSums, rankSum } from "./usage-sums.ts";
import { getPeriodStart } from "./utc-periods.ts";

/** The name of the progress in `usage_state`. */
export const PROGRESS_NAME = "summing";

/** The stored progress. It has no key, because an erasure would not find one here. */
export interface SummationProgress {
  readonly day: number;
  /** The size of the day when the first step ran. If it differs after a restart, another release has changed the day. */
  readonly clients: number;
  readonly totals: DayTotals;
  /** The number of rows that are done, in the order of their keys. */
  readonly done: number;
  readonly checksums: HourChecksums;
  /** The usage of the clients that are too small for the month's list. */
  readonly others?: DayTotals;
}

/** The part of the progress that is derived again after a restart. */
interface Position {
  readonly after: string;
  /** The clients that the month already lists. */
  readonly known: ReadonlySet<string>;
}

export class DaySummation {
  readonly #database: Database;
  readonly #months: UsageMonths;
  readonly #checksums: UsageChecksums;
  readonly #stepRows: number;
  #progress: SummationProgress | undefined;
  #position: Position | undefined;

  constructor(
    database: Database,
    months: UsageMonths,
    checksums: UsageChecksums,
    stepRows: number,
    progress: SummationProgress | undefined,
  ) {
    this.#database = database;
    this.#months = months;
    this.#checksums = checksums;
    this.#stepRows = stepRows;
    this.#progress = progress;
  }

  /** Runs the next step. `work` is the number of rows and sums that it has handled. */
  step(day: number): { readonly isDone: boolean; readonly work: number } {
    if (this.#progress !== undefined && this.#position === undefined) {
      this.#resume(this.#progress);
      return { isDone: false, work: this.#stepRows };
    }

    const after = this.#position?.after ?? ALL_KEYS.after;
    const rows = selectRows(this.#database, day, { ...ALL_KEYS, after }, this.#stepRows);
    const checksums = { ...this.#progress?.checksums };
    for (const row of rows) {
      addToChecksums(checksums, day, row);
    }

    const last = rows[this.#stepRows - 1];
    if (last === undefined) {
      return { isDone: true, work: rows.length + this.#finish(day, rows.map(sumRow), checksums) };
    }

    const known = this.#position?.known ?? this.#listKnown(day);
    const progress = this.#progress ?? { ...this.#measure(day), day, done: 0, checksums };
    this.#progress = this.#addToDraft({ ...progress, checksums }, rows.map(sumRow), known);
    this.#position = { after: last.key, known };
    const text = JSON.stringify(this.#progress);
    this.#database.exec("INSERT OR REPLACE INTO usage_state VALUES (?, ?)", PROGRESS_NAME, text);
    return { isDone: false, work: rows.length };
  }

  #measure(day: number): Pick<SummationProgress, "clients" | "totals"> {
    const [row] = this.#database.exec("SELECT COUNT(*) AS clients FROM usage WHERE day = ?", day);
    return { clients: Number(row?.clients), totals: selectTotals(this.#database, day) };
  }

  #listKnown(day: number): ReadonlySet<string> {
    return new Set(this.#months.read(getMonth(day))?.map(([key]) => key));
  }

  #resume({ day, clients, totals, done }: SummationProgress): void {
    const current = this.#measure(day);
    if (current.clients !== clients || String(current.totals) !== String(totals)) {
      this.discard(day);
      return;
    }

    const query = "SELECT key FROM usage WHERE day = ? ORDER BY key LIMIT 1 OFFSET ?";
    const [row] = this.#database.exec(query, day, done - 1);
    this.#position = { after: String(row?.key), known: this.#listKnown(day) };
  }

  /**
   * Stores the sums that can get into the month's list. Keys are hashes, so each step has about the same share of the
   * day's top clients.
   */
  #addToDraft(
    progress: SummationProgress,
    sums: readonly ClientUsageSum[],
    known: ReadonlySet<string>,
  ): SummationProgress {
    const share = Math.ceil((sums.length * USAGE_RESULT_ROWS_MAX) / progress.clients);
    const newcomers = sums.filter(([key]) => !known.has(key));
    const smallest = new Set(newcomers.sort((a, b) => rankSum(b) - rankSum(a)).slice(share));
    this.#months.addToDraft(
      progress.day,
      progress.done,
      sums.filter((sum) => !smallest.has(sum)),
    );

    let [admitted, denied] = progress.others ?? [0, 0];
    for (const sum of smallest) {
      [admitted, denied] = [admitted + sum[1], denied + sum[2]];
    }
    return {
      ...progress,
      done: progress.done + sums.length,
      ...(smallest.size > 0 && { others: [admitted, denied] }),
    };
  }

  /** Returns the number of sums that the month then has. */
  #finish(day: number, lastSums: readonly ClientUsageSum[], checksums: HourChecksums): number {
    const progress = this.#progress;
    const sums = progress ? this.#months.readDraft(day).concat(lastSums) : lastSums;
    const others: readonly ClientUsageSum[] = progress?.others ? [[OTHERS, ...progress.others, null]] : [];
    this.#checksums.store(day, { ...checksums, ...(progress && { totals: progress.totals }) });
    this.discard(day);
    return this.#months.add(getMonth(day), mergeSums(sums, others));
  }

  /** The day that has a draft. */
  get day(): number | undefined {
    return this.#progress?.day;
  }

  /** Deletes a day's draft, if it has one. Call this when the day changes. */
  discard(day: number): void {
    if (this.#progress?.day !== day) {
      return;
    }

    this.#months.deleteDraft(day);
    this.#database.exec("DELETE FROM usage_state WHERE name = ?", PROGRESS_NAME);
    this.#progress = undefined;
    this.#position = undefined;
  }
}

const getMonth = (day: number): number => getPeriodStart(day * HOURS_PER_DAY, "month");

/**
 * Holds the latest report of each isolate in the region, and the base: the summed counters of archived
 * isolates.
 *
 *    active ──no report for REPORTER_RETENTION, or too many active──▶ archived: its counters join the base
 *                                                                        │ a late report
 *    active again ◀── the isolate starts a new tally ◀── refused ◀───────┘
 *
 * Reports are cumulative and have sequence numbers, so a duplicate counts only once. The caller stores a
 * report before acknowledging it. If the hub restarts, it restores what was stored, and isolates resend the
 * rest.
 *
 * Invariant: every count is either in an active isolate's report or in the base, never in both.
 */

import * as v from "valibot";
import { decode, encode } from "../../../shared/protocol/codec.ts";
import { count } from "../../../shared/protocol/fields.ts";
import type { DurationMs } from "../../../shared/time.ts";
import { after, durationMs, type EpochMs, earlier } from "../../../shared/time.ts";
import type { UnreachableOwners } from "./messages.ts";
import { DEGRADED_CAUSES, EMPTY_EXTRA_COUNTERS, LATENCY_BUCKET_COUNT, OUTCOME_COUNT } from "./outcomes.ts";
import type { PopGauges, PopTotals, RegionMetrics } from "./region-metrics.ts";
import type { Receipt, Report, ReportedKey } from "./report.ts";

export const REPORT_ROWS_PER_SECOND: number = 1 / 20;

/**
 * An isolate is archived after this time without a report. It is twice the time after which an idle isolate
 * starts a new tally by itself.
 */
export const REPORTER_RETENTION: DurationMs = durationMs(600_000);

/**
 * The maximum number of isolates tracked individually, about 2 KB each. Above it, the isolates that reported
 * least recently are archived.
 */
export const REPORTERS_MAX = 4_096;

/**
 * The maximum number of archived isolates whose last sequence number is remembered, 40 bytes each. Without
 * that number, a very late duplicate would count twice.
 */
export const ARCHIVED_REPORTERS_MAX = 4_096;

/** The maximum number of base rows, one per rule and POP. Additional rows are summed by rule name only. */
export const BASE_ROWS_MAX = 2_048;

/**
 * The maximum number of clients retained from all reports together while a dashboard is open, about 500 bytes
 * each. The more isolates there are, the fewer clients are retained from each. Without this limit, opening a
 * dashboard would exhaust the hub's memory when a thousand isolates report.
 */
export const KEYS_RETAINED_MAX = 10_000;

/** A client is hidden after this time without a report. */
export const KEYS_VISIBLE_FOR: DurationMs = durationMs(60_000);

/** An isolate's last report, and when it arrived. */
export interface LastReport {
  readonly report: Report;
  readonly seenAt: EpochMs;
}

const rowSchema = v.object({
  pop: v.string(),
  version: v.string(),
  name: v.string(),
  mode: v.picklist(["enforce", "shadow"]),
  counts: v.pipe(v.array(count), v.length(OUTCOME_COUNT)),
  degraded: v.pipe(v.array(count), v.length(DEGRADED_CAUSES.length)),
  // A stored base may lack these extra counters.
  further: v.exactOptional(v.array(count), EMPTY_EXTRA_COUNTERS),
});
type CountsRow = v.InferOutput<typeof rowSchema>;

const baseSchema = v.object({
  rows: v.array(rowSchema),
  unlimited: v.array(v.tuple([v.string(), count])),
  faults: count,
  unreadCosts: v.exactOptional(count),
  heard: count,
  busy: count,
  replacements: count,
  asks: v.pipe(v.array(count), v.length(LATENCY_BUCKET_COUNT)),
  askMs: v.number(),
  /** The archived isolates and the sequence numbers of their last reports, oldest first. */
  putAway: v.array(v.tuple([v.string(), count])),
});
type Base = v.InferOutput<typeof baseSchema>;

/** Counters that are not broken down by rule or POP. */
const SUMS = ["faults", "unreadCosts", "heard", "busy", "replacements", "askMs"] as const;
type Sums = Record<(typeof SUMS)[number], number>;

/** The changes that the caller must persist after `compact`. */
export interface CompactionResult {
  /** The isolates whose reports are now part of the base. Their stored rows can be deleted. */
  readonly archived: readonly string[];
  /** True if the base has changed. */
  readonly base: boolean;
}

export class Reports {
  /** Least recently reported first, because a Map keeps insertion order. */
  readonly #reporters = new Map<string, LastReport>();
  readonly #rows = new Map<string, CountsRow>();
  readonly #unlimited = new Map<string, number>();
  readonly #archived = new Map<string, number>();
  readonly #sums: Sums = { faults: 0, unreadCosts: 0, heard: 0, busy: 0, replacements: 0, askMs: 0 };
  #latencyBuckets: readonly number[] = Array<number>(LATENCY_BUCKET_COUNT).fill(0);

  /**
   * Restores the stored reports, and the base written by `encodeBase`. A base that cannot be decoded is
   * ignored.
   */
  restore(stored: Iterable<LastReport>, base: unknown, now: EpochMs): void {
    const decoded = decode(baseSchema, base);
    if (decoded.ok) {
      this.#restoreBase(decoded.value);
    }
    // The stored times may come from another clock, so they are capped at `now`.
    const inOrder = [...stored].sort((a, b) => a.seenAt - b.seenAt);
    for (const { report, seenAt } of inOrder) {
      if (!this.#archived.has(report.source)) {
        this.#reporters.set(report.source, { report, seenAt: earlier(seenAt, now) });
      }
    }
  }

  #restoreBase(base: Base): void {
    for (const row of base.rows) {
      this.#rows.set(getRowKey(row), row);
    }
    for (const [pop, unlimited] of base.unlimited) {
      this.#unlimited.set(pop, unlimited);
    }
    for (const [source, seq] of base.putAway) {
      this.#archived.set(source, seq);
    }
    for (const name of SUMS) {
      this.#sums[name] = base[name] ?? 0;
    }
    this.#latencyBuckets = base.asks;
  }

  encodeBase(): Uint8Array {
    return encode({
      rows: [...this.#rows.values()],
      unlimited: [...this.#unlimited],
      ...this.#sums,
      asks: [...this.#latencyBuckets],
      putAway: [...this.#archived],
    } satisfies Base);
  }

  /**
   * Adds a report. Returns true if it is new and must be stored before it is acknowledged. A report from an
   * archived isolate is refused, because most of its counts are already in the base. The receipt then sets
   * `putAway`, and the isolate starts a new tally.
   */
  addReport(report: Report, now: EpochMs): boolean {
    if (!this.isNewReport(report)) {
      return false;
    }
    this.#reporters.delete(report.source);
    // The busiest clients come first in a report.
    const maxKeys = Math.max(1, Math.floor(KEYS_RETAINED_MAX / (this.#reporters.size + 1)));
    const trimmed =
      report.keys.length <= maxKeys ? report : { ...report, keys: report.keys.slice(0, maxKeys) };
    this.#reporters.set(report.source, { report: trimmed, seenAt: now });
    return true;
  }

  /** Returns true if `addReport` would accept the report. */
  isNewReport({ source, seq }: Receipt): boolean {
    return !this.#archived.has(source) && seq > (this.getLastReport(source)?.seq ?? -1);
  }

  /** Returns the last report of an isolate's tally, unless the isolate has been archived. */
  getLastReport(source: string): Report | undefined {
    return this.#reporters.get(source)?.report;
  }

  /** Returns the rules whose owners are unreachable, by POP. */
  listUnreachable(now: EpochMs): readonly UnreachableOwners[] {
    return this.#getRecentReports(now).flatMap(({ pop, adrift = [] }) =>
      adrift.map(([rule, since]) => ({ pop, rule, since })),
    );
  }

  /** Builds the receipt for a stored report. */
  buildReceipt({ source, seq }: Report): Receipt {
    const last = this.#archived.get(source);
    return last === undefined ? { source, seq } : { source, seq: last, putAway: true };
  }

  /** Returns the receipt for a tally's last stored report, or `undefined` if there is none. */
  findReceipt(source: string): Receipt | undefined {
    const last = this.#reporters.get(source)?.report.seq;
    const archivedSeq = this.#archived.get(source);
    if (archivedSeq !== undefined) {
      return { source, seq: archivedSeq, putAway: true };
    }
    return last === undefined ? undefined : { source, seq: last };
  }

  /**
   * Archives the isolates that have not reported for too long, and the least recent ones if there are too
   * many.
   */
  compact(now: EpochMs): CompactionResult {
    const archived: string[] = [];
    for (const [source, { report, seenAt }] of this.#reporters) {
      if (this.#reporters.size <= REPORTERS_MAX && after(seenAt, REPORTER_RETENTION) > now) {
        break;
      }
      this.#archive(report);
      this.#reporters.delete(source);
      archived.push(source);
    }
    for (const oldest of this.#archived.keys()) {
      if (this.#archived.size <= ARCHIVED_REPORTERS_MAX) {
        break;
      }
      this.#archived.delete(oldest);
    }
    return { archived, base: archived.length > 0 };
  }

  #archive(report: Report): void {
    this.#archived.set(report.source, report.seq);
    for (const rule of report.rules) {
      this.#addRow({ pop: report.pop, ...rule });
    }
    this.#unlimited.set(report.pop, (this.#unlimited.get(report.pop) ?? 0) + report.unlimited);
    for (const name of SUMS) {
      this.#sums[name] += report[name] ?? 0;
    }
    this.#latencyBuckets = addVectors(this.#latencyBuckets, report.asks);
  }

  /** Above BASE_ROWS_MAX, counts lose their POP and version, but no count is lost. */
  #addRow(row: CountsRow): void {
    const isFull = this.#rows.size >= BASE_ROWS_MAX && !this.#rows.has(getRowKey(row));
    const target = isFull ? { ...row, pop: "", version: "" } : row;
    const known = this.#rows.get(getRowKey(target));
    this.#rows.set(getRowKey(target), known === undefined ? target : mergeRows(known, target));
  }

  /** Returns all counters of the region, and the state of its isolates. */
  getMetrics(now: EpochMs): Omit<RegionMetrics, "found" | "shedding"> {
    const rules = new Map<string, CountsRow>();
    for (const row of this.#allRows()) {
      const known = rules.get(`${row.name}\n${row.mode}`);
      rules.set(`${row.name}\n${row.mode}`, known === undefined ? row : mergeRows(known, row));
    }
    const reports = Array.from(this.#reporters.values(), ({ report }) => report);
    const sums: Sums = { ...this.#sums };
    for (const report of reports) {
      for (const name of SUMS) {
        sums[name] += report[name] ?? 0;
      }
    }
    return {
      rules: Array.from(rules.values(), ({ pop: _, ...row }) => row),
      unlimited: sumValues([...this.#unlimited.values(), ...reports.map(({ unlimited }) => unlimited)]),
      ...sums,
      asks: reports.reduce((all, { asks }) => addVectors(all, asks), this.#latencyBuckets),
      pops: this.#getGauges(now),
      thresholds: this.#getLowestThresholds(now),
    };
  }

  /** Returns the lowest automatic threshold in effect, by rule. */
  #getLowestThresholds(now: EpochMs): ReadonlyMap<string, number> {
    const lowest = new Map<string, number>();
    for (const { thresholds = [] } of this.#getRecentReports(now)) {
      for (const [rule, threshold] of thresholds) {
        lowest.set(rule, Math.min(lowest.get(rule) ?? threshold, threshold));
      }
    }
    return lowest;
  }

  #getGauges(now: EpochMs): readonly PopGauges[] {
    const pops = new Map<string, PopGauges>();
    for (const { pop, watchAgeMs, entries, capacity } of this.#getRecentReports(now)) {
      const known = pops.get(pop) ?? { pop, isolates: 0, watchAgeMs: 0, entries: 0, capacity: 0 };
      pops.set(pop, {
        pop,
        isolates: known.isolates + 1,
        watchAgeMs: Math.max(known.watchAgeMs, watchAgeMs ?? 0),
        entries: known.entries + entries,
        capacity: known.capacity + capacity,
      });
    }
    return [...pops.values()];
  }

  /** Returns the decisions at each POP, by rule version. */
  getTotalsByPop(now: EpochMs): readonly PopTotals[] {
    const pops = new Map<string, PopTotals>();
    const ensurePop = (pop: string): PopTotals => {
      const known = pops.get(pop) ?? { pop, isolates: 0, rules: {}, unlimited: 0 };
      pops.set(pop, known);
      return known;
    };
    for (const row of this.#allRows()) {
      const { rules } = ensurePop(row.pop);
      rules[row.version] = addVectors(rules[row.version] ?? Array<number>(OUTCOME_COUNT).fill(0), row.counts);
    }
    for (const [pop, unlimited] of this.#unlimited) {
      ensurePop(pop).unlimited += unlimited;
    }
    for (const { report } of this.#reporters.values()) {
      ensurePop(report.pop).unlimited += report.unlimited;
    }
    for (const { pop } of this.#getRecentReports(now)) {
      ensurePop(pop).isolates += 1;
    }
    return [...pops.values()];
  }

  /** The busiest clients, as isolates last reported them. */
  listKeys(now: EpochMs): readonly (ReportedKey & { readonly pop: string; readonly source: string })[] {
    return this.#getRecentReports(now).flatMap(({ pop, source, keys }) =>
      keys.map((key) => ({ ...key, pop, source })),
    );
  }

  *#allRows(): Iterable<CountsRow> {
    yield* this.#rows.values();
    for (const { report } of this.#reporters.values()) {
      for (const rule of report.rules) {
        yield { pop: report.pop, ...rule };
      }
    }
  }

  #getRecentReports(now: EpochMs): readonly Report[] {
    return Array.from(this.#reporters.values())
      .filter(({ seenAt }) => after(seenAt, KEYS_VISIBLE_FOR) > now)
      .map(({ report }) => report);
  }

  /** Returns the last report of each active isolate, oldest first. */
  listReporters(): Iterable<LastReport> {
    return this.#reporters.values();
  }

  get size(): number {
    return this.#reporters.size;
  }
}

const getRowKey = ({ pop, version, name, mode }: CountsRow): string => `${pop}\n${version}\n${name}\n${mode}`;

const addVectors = (a: readonly number[], b: readonly number[]): readonly number[] =>
  a.map((value, index) => value + (b[index] ?? 0));

const mergeRows = (known: CountsRow, added: CountsRow): CountsRow => ({
  ...known,
  version: added.version,
  counts: [...addVectors(known.counts, added.counts)],
  degraded: [...addVectors(known.degraded, added.degraded)],
  further: [...addVectors(known.further, added.further)],
});

const sumValues = (values: Iterable<number>): number => {
  let total = 0;
  for (const value of values) {
    total += value;
  }
  return total;
};

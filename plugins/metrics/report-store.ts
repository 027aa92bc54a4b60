/**
 * Stores the last report of each isolate, and then sends the isolate a receipt. Under load, many reports
 * share one write. If the hub crashes before the write, nothing is lost: reports are cumulative, and isolates
 * resend any report that has no receipt.
 */
import type { Kv } from "../../coordinator/kv.ts";
import { Budget } from "../../shared/budget.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import { decodeReport, encodeReport, type Receipt, type Report } from "./logic/report.ts";
import {
  type LastReport,
  REPORT_ROWS_PER_SECOND,
  REPORTER_RETENTION,
  REPORTERS_MAX,
  type Reports,
} from "./logic/reports.ts";

/**
 * The number of writes that an idle hub may make in a burst. A busy hub is limited to REPORT_ROWS_PER_SECOND
 * and stores all reports together, because writing one row costs as much as 130 reports over a WebSocket.
 * Hibernation refills this budget, so with a larger burst, a small site's hub would write a row for most reports.
 */
export const REPORT_ROWS_BURST = 3;

/**
 * The further writes for reports that may never be sent again, because their isolate has disconnected.
 * The hub may hibernate next, and would lose them. Hibernation refills this budget. A hub that stays awake hardly needs it.
 */
const DEPARTURE_ROWS_BURST = 17;
const DEPARTURE_ROWS_PER_SECOND = REPORT_ROWS_PER_SECOND / 50;

/** The maximum bytes of reports in one row. The platform's limit is 2 MB. */
export const REPORT_ROW_BYTES = 1_000_000;

/** Archiving writes a further row, so a hub with at most this many isolates leaves it to `storeNow`. */
const UNARCHIVED_MAX = 16;

/** These rows hold the last report of each isolate, several per row. */
const ROWS_PREFIX = "reporters:";
/** This row holds the totals of all isolates that have not reported for a long time. */
const BASE_ROW = "reports";

interface StoredReport {
  readonly at: number;
  /** Empty if the entry holds derived state (`beside`) instead of a report. */
  readonly report: Uint8Array;
  readonly beside?: Uint8Array;
}

/**
 * State that is derived from reports. It is stored in the same row as the reports, so that the two are always
 * consistent.
 */
export interface DerivedState {
  /** Called when a row is written. Its own writes succeed or fail together with that row. */
  store(now: EpochMs): Uint8Array;
  restore(stored: unknown, now: EpochMs): void;
}

/** Called once the report is stored. */
export type ReceiptCallback = (receipt: Receipt) => void;

export class ReportStore {
  readonly #storage: Kv;
  readonly #reports: Reports;
  readonly #derived: DerivedState | undefined;
  readonly #onWritten: (() => void) | undefined;
  readonly #budget = new Budget(REPORT_ROWS_BURST, REPORT_ROWS_PER_SECOND);
  readonly #departureBudget = new Budget(DEPARTURE_ROWS_BURST, DEPARTURE_ROWS_PER_SECOND);
  /** Encoded reports, so that each is encoded once. */
  readonly #encodedReports = new WeakMap<Report, Uint8Array>();
  /** Receipts that wait for the next write, by the source of the report. */
  readonly #pendingReceipts = new Map<
    string,
    { readonly receipt: Receipt; readonly onReceipt: ReceiptCallback }
  >();
  /** The sources whose last report is not written yet. */
  readonly #unwritten = new Set<string>();
  #isDirty = false;
  #rowCount = 0;

  constructor(
    { kv }: { readonly kv: Kv },
    reports: Reports,
    now: EpochMs,
    derived?: DerivedState,
    onWritten?: () => void,
  ) {
    this.#onWritten = onWritten;
    this.#storage = kv;
    this.#derived = derived;
    this.#reports = reports;
    reports.restore(this.#readStored(now), kv.get(BASE_ROW), now);
  }

  *#readStored(now: EpochMs): Iterable<LastReport> {
    for (const [, row] of this.#storage.list<readonly StoredReport[]>({ prefix: ROWS_PREFIX })) {
      this.#rowCount += 1;
      for (const entry of row) {
        if (entry.beside === undefined) {
          yield* decodeStoredReport(entry);
        } else {
          this.#derived?.restore(entry.beside, now);
        }
      }
    }
  }

  /**
   * Stores a report that arrived over RPC. It is written immediately, because the call's result is the
   * receipt.
   */
  store(report: Report, now: EpochMs): Receipt {
    this.add(report, now);
    this.#save(now);
    return this.#reports.buildReceipt(report);
  }

  /** Adds a report to the next write. */
  add(report: Report, now: EpochMs): void {
    if (this.#reports.addReport(report, now)) {
      this.#unwritten.add(report.source);
      this.#isDirty = true;
    }
  }

  /**
   * Accepts a report that arrived over a WebSocket. The write and the receipt are deferred if the report is parked, or if
   * the write budget is exhausted.
   */
  enqueue(report: Report, onStored: ReceiptCallback, now: EpochMs, isParked = false): void {
    this.add(report, now);
    this.#sendWhenWritten(this.#reports.buildReceipt(report), onStored);

    if (isParked && this.#unwritten.has(report.source)) {
      // No report has the number 0, so this acknowledges nothing.
      onStored({ source: report.source, seq: 0, parked: report.seq });
    } else if (!isParked && this.#isDirty && this.#budget.take(now)) {
      this.#save(now);
    }
  }

  #sendWhenWritten(receipt: Receipt, onReceipt: ReceiptCallback): void {
    if (this.#unwritten.has(receipt.source)) {
      this.#pendingReceipts.set(receipt.source, { receipt, onReceipt });
    } else {
      onReceipt(receipt);
    }
  }

  /**
   * Called when the connection that belongs to a callback has closed. A receipt still waits for that callback only if the
   * isolate has opened no further connection.
   */
  onDisconnect(onStored: ReceiptCallback, now: EpochMs): void {
    const isWaiting = [...this.#pendingReceipts.values()].some(({ onReceipt }) => onReceipt === onStored);
    if (isWaiting && this.#departureBudget.take(now)) {
      this.#save(now);
    }
  }

  /** Called when no connection is left to hold the parked reports. */
  onLastDisconnect(now: EpochMs): void {
    if (this.#budget.take(now) || this.#departureBudget.take(now)) {
      this.#save(now);
    }
  }

  get isEmpty(): boolean {
    return this.#rowCount === 0 && !this.#isDirty;
  }

  /** Stores everything, regardless of the budget. */
  storeNow(now: EpochMs): void {
    this.#isDirty = true;
    this.#archive(now);
    this.#save(now);
  }

  /** Stores everything if the budget allows, and otherwise with the next report. */
  storeWithinBudget(now: EpochMs): void {
    this.#isDirty = true;
    if (this.#budget.take(now)) {
      this.#save(now);
    }
  }

  /**
   * Resends the last receipt to an isolate that has just connected, because its previous connection may have
   * closed before the receipt arrived.
   */
  resendReceipt(source: string, onStored: ReceiptCallback): void {
    const receipt = this.#reports.findReceipt(source);
    if (receipt !== undefined) {
      this.#sendWhenWritten(receipt, onStored);
    }
  }

  #save(now: EpochMs): void {
    if (this.#isDirty) {
      this.#write(now);
    }
    this.#isDirty = false;
    this.#unwritten.clear();
    this.#onWritten?.();

    // The platform holds these messages back until the row is durable.
    for (const { receipt, onReceipt: onStored } of this.#pendingReceipts.values()) {
      onStored(receipt);
    }
    this.#pendingReceipts.clear();
  }

  #archive(now: EpochMs): void {
    if (this.#reports.compact(now).base) {
      this.#storage.put(BASE_ROW, this.#reports.encodeBase());
    }
  }

  #write(now: EpochMs): void {
    // Waiting for twice the retention lets many isolates share the row that archiving writes.
    const { size } = this.#reports;
    const [oldest] = this.#reports.listReporters();
    const isOverdue = size > UNARCHIVED_MAX && now - (oldest?.seenAt ?? now) >= 2 * REPORTER_RETENTION;
    if (isOverdue || size > REPORTERS_MAX) {
      this.#archive(now);
    }

    const previousRowCount = this.#rowCount;
    this.#rowCount = 0;
    const derived = this.#derived?.store(now);
    let row: StoredReport[] =
      derived === undefined ? [] : [{ at: 0, report: new Uint8Array(), beside: derived }];
    let bytes = derived?.length ?? 0;
    for (const { report, seenAt } of this.#reports.listReporters()) {
      const encoded = this.#encode(report);
      if (bytes > 0 && bytes + encoded.length > REPORT_ROW_BYTES) {
        this.#put(row);
        [row, bytes] = [[], 0];
      }
      row.push({ at: seenAt, report: encoded });
      bytes += encoded.length;
    }
    this.#put(row);
    for (let extra = this.#rowCount; extra < previousRowCount; extra += 1) {
      this.#storage.delete(ROWS_PREFIX + extra);
    }
  }

  #put(row: readonly StoredReport[]): void {
    this.#storage.put(ROWS_PREFIX + this.#rowCount, row);
    this.#rowCount += 1;
  }

  #encode(report: Report): Uint8Array {
    const cached = this.#encodedReports.get(report);
    if (cached !== undefined) {
      return cached;
    }
    const bytes = encodeReport({ ...report, keys: [] });
    this.#encodedReports.set(report, bytes);
    return bytes;
  }
}

function* decodeStoredReport({ at, report }: StoredReport): Iterable<LastReport> {
  const decoded = decodeReport(report);
  if (decoded.ok) {
    yield { report: decoded.value, seenAt: epochMs(at) };
  }
}

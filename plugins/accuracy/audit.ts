/**
 * Persists an auditor as a snapshot of its state plus the reports that arrived since. Each report is stored
 * before it is acknowledged. After AUDIT_REPORTS_MAX reports, a new snapshot replaces them. See
 * docs/contributing/storage.md.
 */

import { after, type DurationMs, durationMs, type EpochMs, later, NEVER } from "../../shared/time.ts";
import { decodeAudit, encodeAudit } from "./logic/audit-row.ts";
import { Auditor } from "./logic/auditor.ts";
import type { AccuracyStats } from "./logic/messages.ts";
import { type AccuracyReport, decodeReport } from "./logic/report.ts";

/** A row holds at most 2 MB. A larger state is deleted, which resets the statistics. */
export const AUDIT_STATE_BYTES_MAX = 1_900_000;

/** The maximum number of reports stored next to the snapshot. All of them are read when the object starts. */
export const AUDIT_REPORTS_MAX = 32;

/** How long the statistics are retained after the last report. */
export const AUDIT_RETENTION: DurationMs = durationMs(7 * 86_400_000);

const STATE_ROW = "audit:state";
const REPORT_PREFIX = "audit:report:";
/** Report numbers in row names are padded to this many digits, because storage lists names alphabetically. */
const DIGITS = 3;

/** A report and its arrival time, which determines whether the report was late. */
interface StoredObservations {
  readonly at: EpochMs;
  readonly report: Uint8Array;
}

export class AuditStore {
  readonly #storage: DurableObjectStorage;
  #auditor: Auditor | undefined;
  /** The number of reports in storage. */
  #reportCount = 0;

  constructor(storage: DurableObjectStorage) {
    this.#storage = storage;
  }

  /** Stores a report, unless it is a duplicate. Returns false if the report is unreadable. */
  observe(bytes: Uint8Array, now: EpochMs): boolean {
    const decoded = decodeReport(bytes);
    if (!decoded.ok) {
      return false;
    }
    const auditor = this.#load();
    if (!auditor.isDuplicate(decoded.value)) {
      this.#addReport(auditor, decoded.value, bytes, now);
    }
    return true;
  }

  #addReport(auditor: Auditor, report: AccuracyReport, bytes: Uint8Array, now: EpochMs): void {
    auditor.addReport(report, now);
    if (this.#reportCount < AUDIT_REPORTS_MAX) {
      const name = REPORT_PREFIX + String(this.#reportCount).padStart(DIGITS, "0");
      this.#storage.kv.put(name, { at: now, report: bytes } satisfies StoredObservations);
      this.#reportCount += 1;
      return;
    }
    this.#saveState(auditor);
  }

  /** Deletes a client's observations. Returns the number of deleted entries. */
  deleteClient(tag: string): number {
    const auditor = this.#load();
    const { keys, demands } = auditor.state ?? {};
    const deleted = Number(keys?.delete(tag)) + Number(demands?.delete(tag));
    if (!(deleted > 0)) {
      return 0;
    }
    this.#saveState(auditor);
    // The next access reloads the auditor from storage and recounts its rows.
    this.#auditor = undefined;
    return deleted;
  }

  #saveState(auditor: Auditor): void {
    const state = auditor.state && encodeAudit(auditor.state);
    const fits = state !== undefined && state.byteLength <= AUDIT_STATE_BYTES_MAX;
    this.#deleteReports();
    if (fits) {
      this.#storage.kv.put(STATE_ROW, state);
    } else {
      this.clear();
    }
  }

  /** Returns the accuracy statistics, or `undefined` before the first report. */
  getStats(now: EpochMs): AccuracyStats | undefined {
    const auditor = this.#load();
    const [stats, demand] = [auditor.getAccuracy(now), auditor.getDemand(now)];
    return stats && { ...stats, ...(demand && { demand }) };
  }

  /** Returns the time at which the statistics may be deleted, or NEVER if this object audits no rule. */
  getExpiry(): EpochMs {
    let seenAt = NEVER;
    for (const source of this.#load().state?.sources.values() ?? []) {
      seenAt = later(seenAt, source.seenAt);
    }
    return seenAt === NEVER ? NEVER : after(seenAt, AUDIT_RETENTION);
  }

  /** Deletes everything. */
  clear(): void {
    this.#auditor = undefined;
    this.#storage.kv.delete(STATE_ROW);
    this.#deleteReports();
  }

  #deleteReports(): void {
    for (const [name] of this.#storage.kv.list({ prefix: REPORT_PREFIX })) {
      this.#storage.kv.delete(name);
    }
    this.#reportCount = 0;
  }

  #load(): Auditor {
    if (this.#auditor !== undefined) {
      return this.#auditor;
    }
    // The state may be corrupt, or of a newer format. The statistics then reset, which is safe because no
    // decision depends on them.
    const auditor = new Auditor(decodeAudit(this.#storage.kv.get(STATE_ROW)));
    this.#reportCount = 0;
    for (const [, stored] of this.#storage.kv.list({ prefix: REPORT_PREFIX })) {
      const { at, report } = stored as StoredObservations;
      const decoded = decodeReport(report);
      if (decoded.ok) {
        auditor.addReport(decoded.value, at);
      }
      this.#reportCount += 1;
    }
    this.#auditor = auditor;
    return auditor;
  }
}

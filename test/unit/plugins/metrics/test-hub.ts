/** A restartable hub with its storage, and helpers that build reports for it. */

import { HubHistory } from "../../../../plugins/metrics/hub-history.ts";
import { decodeReport, type Report } from "../../../../plugins/metrics/logic/report.ts";
import { Reports } from "../../../../plugins/metrics/logic/reports.ts";
import { ReportStore } from "../../../../plugins/metrics/report-store.ts";
import type { EpochMs } from "../../../../shared/time.ts";
import { MemoryRows } from "../../../../simulation/simulator/rows.ts";
import { copy } from "../../../../simulation/virtual-platform/storage.ts";

/** Storage that copies its values and counts its writes. */
export class CountingStorage extends MemoryRows {
  writes = 0;

  override put(name: string, value: unknown): void {
    this.writes += 1;
    super.put(name, copy(value));
  }

  get rows(): ReadonlyMap<string, unknown> {
    return new Map(this.list({ prefix: "" }));
  }
}

/** The metrics components of a hub, connected as in `RegionHub`. */
export class Hub {
  readonly storage = new CountingStorage();
  reports!: Reports;
  history!: HubHistory;
  store!: ReportStore;
  now!: EpochMs;

  constructor(now: EpochMs) {
    this.restart(now);
  }

  /** Discards everything except the storage. */
  restart(now = this.now): void {
    this.now = now;
    this.reports = new Reports();
    this.history = new HubHistory({ kv: this.storage });
    this.store = new ReportStore({ kv: this.storage }, this.reports, now, this.history);
  }

  /** Deletes expired data, as the hub's alarm does. Returns true if data is left. */
  deleteExpired(): boolean {
    const hasData = this.history.deleteExpired(this.now);
    this.store.storeNow(this.now);
    return hasData;
  }

  /** Receives a report over a connection. */
  receive(received: Report): void {
    const { denied: _, ...report } = received;
    if (this.reports.isNewReport(report)) {
      this.history.addReport(this.reports.getLastReport(report.source), received, this.now);
    }
    this.store.enqueue(report, () => undefined, this.now);
  }
}

export const ISOLATE_STATUS = {
  pop: "LHR",
  watchAgeMs: 0,
  entries: 0,
  capacity: 8,
  replacements: 0,
  keys: [],
};

/** Builds an isolate's first report. Counters that are not given are zero. */
export const createReport = (source: string, counted: Partial<Report> = {}): Report => ({
  source,
  seq: 1,
  ...ISOLATE_STATUS,
  rules: [],
  unlimited: 0,
  faults: 0,
  heard: 0,
  busy: 0,
  asks: Array<number>(10).fill(0),
  askMs: 0,
  ...counted,
});

export function readReport(frame: unknown): Report {
  const decoded = decodeReport(frame);
  if (!decoded.ok) {
    throw new Error(decoded.error);
  }
  return decoded.value;
}

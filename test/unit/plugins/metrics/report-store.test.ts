/**
 * A hub stores the reports of many isolates in one row, so a restart can lose the newest. Each request still counts
 * once.
 */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Receipt, Report } from "../../../../plugins/metrics/logic/report.ts";
import { REPORT_IDLE_MAX, Reporter } from "../../../../plugins/metrics/logic/reporter.ts";
import { REPORTER_RETENTION } from "../../../../plugins/metrics/logic/reports.ts";
import { Tally } from "../../../../plugins/metrics/logic/tally.ts";
import { REPORT_ROWS_BURST } from "../../../../plugins/metrics/report-store.ts";
import { type FlushScheduler, POLL_INTERVAL } from "../../../../shared/isolate/hub/flush-scheduler.ts";
import { after, type EpochMs, epochMs, NEVER } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { T0 } from "../../support/test-owner.ts";
import { createReport, Hub, ISOLATE_STATUS, readReport } from "./test-hub.ts";
import { createScheduler } from "./test-scheduler.ts";

/** Builds the first report of the isolate with this number. */
const createNthReport = (number: number, unlimited = 0): Report =>
  createReport(`r${number}.1`, { unlimited });

/** An isolate that connects to a hub for 27 seconds at a time. */
class Isolate {
  readonly tally = new Tally([]);
  readonly reporter: Reporter;
  readonly #scheduler: FlushScheduler;
  #endsAt: EpochMs = NEVER;

  constructor(name: string) {
    this.reporter = new Reporter(this.tally, name, () => ISOLATE_STATUS);
    this.#scheduler = createScheduler(this.reporter);
  }

  connect(hub: Hub, now: EpochMs): void {
    this.disconnect();
    this.#endsAt = epochMs(now + 27_000);
    hub.store.resendReceipt(this.reporter.source, this.#onReceipt);
    this.#scheduler.begin(now, this.#endsAt);
  }

  disconnect(): void {
    this.#endsAt = NEVER;
    this.#scheduler.onDisconnect();
  }

  /** Polls the scheduler from `from` to `to`, and sends the reports that are due. */
  advance(hub: Hub, from: EpochMs, to: EpochMs): void {
    for (let at = from; at <= Math.min(to, this.#endsAt); at = after(at, POLL_INTERVAL)) {
      for (const { body } of this.#scheduler.takeDue(at)) {
        hub.store.enqueue(readReport(body), this.#onReceipt, at);
      }
    }
    if (to >= this.#endsAt) {
      this.disconnect();
    }
  }

  /** A receipt is lost if the connection has closed. */
  #onReceipt = (receipt: Receipt): void => {
    if (this.#endsAt !== NEVER) {
      this.reporter.onReply(receipt);
    }
  };
}

type Event =
  | { readonly kind: "requests"; readonly isolate: number; readonly count: number }
  | { readonly kind: "connect" | "lost"; readonly isolate: number }
  | { readonly kind: "restart" }
  | { readonly kind: "time"; readonly ms: number };

const isolate = fc.nat(2);
const events: fc.Arbitrary<readonly Event[]> = fc.array(
  fc.oneof(
    {
      weight: 4,
      arbitrary: fc.record({
        kind: fc.constant("requests" as const),
        isolate,
        count: fc.constantFrom(1, 5, 40),
      }),
    },
    { weight: 4, arbitrary: fc.record({ kind: fc.constant("connect" as const), isolate }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("lost" as const), isolate }) },
    { weight: 1, arbitrary: fc.constant({ kind: "restart" as const }) },
    {
      weight: 4,
      arbitrary: fc.record({
        kind: fc.constant("time" as const),
        ms: fc.constantFrom(500, 6_000, 27_000, REPORT_IDLE_MAX + 1, REPORTER_RETENTION + 1),
      }),
    },
  ),
  { minLength: 5, maxLength: 60 },
);

describe("reports that isolates send to a hub", () => {
  it("count each request once, even if a restart loses reports that were not yet stored", async () => {
    await fc.assert(
      fc.property(events, (sequence) => {
        const hub = new Hub(epochMs(T0));
        // Use up the write budget, so that reports are stored only after it refills.
        for (let spent = 0; spent < REPORT_ROWS_BURST; spent += 1) {
          hub.store.enqueue(createNthReport(spent), () => {}, epochMs(T0));
        }
        const isolates = ["a", "b", "c"].map((name) => new Isolate(name));
        let now = epochMs(T0);
        let sent = 0;
        const advance = (ms: number): void => {
          const next = epochMs(now + ms);
          for (const node of isolates) {
            node.advance(hub, now, next);
          }
          now = next;
        };
        for (const event of sequence) {
          if (event.kind === "time") {
            advance(event.ms);
          } else if (event.kind === "restart") {
            hub.restart(now);
          } else if (event.kind === "requests") {
            for (let count = 0; count < event.count; count += 1) {
              isolates[event.isolate]?.tally.countUnlimited();
            }
            sent += event.count;
          } else if (event.kind === "connect") {
            isolates[event.isolate]?.connect(hub, now);
          } else {
            isolates[event.isolate]?.disconnect();
          }
        }
        // Each isolate reconnects, the last time to receive its final receipt.
        for (let times = 0; times < 3; times += 1) {
          for (const node of isolates) {
            node.connect(hub, now);
          }
          advance(27_000);
        }
        hub.restart(now);
        expect(hub.reports.getMetrics(now).unlimited).toBe(sent);
      }),
      { numRuns: cases(500) },
    );
  });

  it("are archived as one sum once their isolate is gone, and that sum survives a restart", () => {
    const hub = new Hub(epochMs(T0));
    const asks = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
    const counted = { faults: 1, heard: 2, busy: 3, replacements: 4, unlimited: 5, asks, askMs: 6 };
    const rule = {
      version: "00112233445566aa",
      name: "login",
      mode: "enforce" as const,
      counts: [1, 2, 3, 4, 5, 6, 7, 8],
      degraded: [1, 2, 3, 4, 5],
      further: [6, 7],
    };
    hub.store.store({ ...createNthReport(1), ...counted, rules: [rule] }, epochMs(T0));
    const later = epochMs(T0 + 2 * REPORTER_RETENTION);
    // With fewer isolates, archiving would not be worth its write.
    for (let n = 2; n <= 17; n += 1) {
      hub.store.store(createNthReport(n), later);
    }
    expect(hub.reports.size).toBe(16);
    hub.restart(later);
    expect(hub.reports.getMetrics(later)).toMatchObject({ ...counted, rules: [rule] });
    // The isolate may still resend its last report.
    expect(hub.reports.findReceipt("r1.1")).toMatchObject({ seq: 1, putAway: true });
  });

  it("are acknowledged to a reconnecting isolate as soon as they are stored", () => {
    const hub = new Hub(epochMs(T0));
    const receipts: string[] = [];
    const onReceipt = ({ source, seq }: Receipt) => receipts.push(`${source} ${seq}`);
    hub.store.store(createNthReport(1), epochMs(T0));
    hub.store.resendReceipt("r1.1", onReceipt);
    expect(receipts).toEqual(["r1.1 1"]);
    // The write budget is used up, so the next report has to wait.
    for (let number = 2; hub.storage.writes <= REPORT_ROWS_BURST; number += 1) {
      hub.store.enqueue(createNthReport(number), () => {}, epochMs(T0));
    }
    hub.store.enqueue(createNthReport(99), () => {}, epochMs(T0));
    hub.store.resendReceipt("r99.1", onReceipt);
    expect(receipts).toEqual(["r1.1 1"]);
    hub.store.enqueue(createNthReport(100), () => {}, epochMs(T0 + 20_000));
    expect(receipts).toEqual(["r1.1 1", "r99.1 1"]);
    // No isolate has reported under this name.
    hub.store.resendReceipt("r0.1", onReceipt);
    expect(receipts).toHaveLength(2);
  });

  it("share one row write once the write budget is used up", () => {
    const hub = new Hub(epochMs(T0));
    const receipts: string[] = [];
    for (let number = 0; number < 500; number += 1) {
      hub.store.enqueue(createNthReport(number), ({ source }) => receipts.push(source), epochMs(T0));
    }
    expect(hub.storage.writes).toBe(REPORT_ROWS_BURST);
    expect(receipts).toHaveLength(REPORT_ROWS_BURST);
    hub.store.enqueue(createNthReport(500), ({ source }) => receipts.push(source), epochMs(T0 + 20_000));
    expect(hub.storage.writes).toBe(REPORT_ROWS_BURST + 1);
    expect(receipts).toHaveLength(501);
  });
});

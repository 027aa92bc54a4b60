/** The auditor compares the decisions that isolates report for audited keys with an exact counter. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { decodeAudit, encodeAudit } from "../../../../../plugins/accuracy/logic/audit-row.ts";
import {
  AUDIT_KEYS_MAX,
  AUDIT_ROWS_MAX,
  AUDIT_WAIT,
  Auditor,
} from "../../../../../plugins/accuracy/logic/auditor.ts";
import {
  DEMAND_RETENTION,
  DEMANDS_MAX,
  DemandTracker,
  PEAKS_REPORTED_MAX,
} from "../../../../../plugins/accuracy/logic/demand.ts";
import {
  OBSERVED_ROWS_MAX,
  OBSERVED_TTL,
  OBSERVED_WINDOWS_MAX,
  Observations,
} from "../../../../../plugins/accuracy/logic/observations.ts";
import { decodeReport, encodeReport } from "../../../../../plugins/accuracy/logic/report.ts";
import { MAX_WINDOW_LENGTH } from "../../../../../shared/calendar.ts";
import type { AuditEvent } from "../../../../../shared/isolate/claims/sample-buffer.ts";
import { encode } from "../../../../../shared/protocol/codec.ts";
import { buildPolicy } from "../../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { durationMs, type EpochMs, epochMs } from "../../../../../shared/time.ts";
import { ExactCounter } from "../../../../../simulation/replay/exact-counter.ts";
import { ruleWith } from "../../../shared/rules/rule-fixtures.ts";

/** The lower half of this key's tag is 0, so its windows start at whole minutes. */
const KEY = { ruleIndex: 0, hi: 0x01234567, lo: 0 };
const MINUTE = 60_000;
/** The start of a one-minute window. */
const T0 = 30_000_000 * MINUTE;
const at = (ms: number): EpochMs => epochMs(T0 + ms);
const LONG_AFTER = at(60 * MINUTE);

/** By default, a fixed window of 10 requests per minute, with a local allowance of 3. */
const createRule = ruleWith;

/** The isolates and the auditor of one rule. */
class AuditFixture {
  readonly rule: Rule;
  auditor: Auditor;
  readonly #isolates = new Map<string, Observations>();

  /** @param since when the auditor receives the rule's first report */
  constructor(rule: Rule, since: EpochMs = at(-10 * MINUTE + 1)) {
    this.rule = rule;
    this.auditor = new Auditor();
    this.observe("first", 1, { at: since, hi: 1, lo: 0, outcome: "denied" });
  }

  isolate(name: string): Observations {
    const known = this.#isolates.get(name) ?? new Observations(name, [this.rule]);
    this.#isolates.set(name, known);
    return known;
  }

  /** Records a number of requests in an isolate, and reports them at once. */
  observe(isolate: string, requests: number, part: Partial<AuditEvent> & { at: EpochMs }): this {
    for (let request = 0; request < requests; request += 1) {
      this.record(isolate, part);
    }
    return this.report(isolate, part.at);
  }

  record(isolate: string, part: Partial<AuditEvent> & { at: EpochMs }): void {
    const common = { ...KEY, cost: 1, outcome: "admitted" as const, isOverridden: false };
    this.isolate(isolate).record({ ...common, ...part });
  }

  report(isolate: string, now: EpochMs): this {
    const observations = this.isolate(isolate);
    const bytes = observations.takeReport(0, now);
    if (bytes === undefined) {
      return this;
    }
    this.deliver(bytes, now);
    observations.onAcknowledged(0, bytes);
    return this;
  }

  deliver(bytes: Uint8Array, now: EpochMs): void {
    const report = decodeReport(bytes);
    if (!report.ok) {
      throw new Error(report.error);
    }
    this.auditor.addReport(report.value, now);
  }

  getTotals(now: EpochMs = LONG_AFTER) {
    const accuracy = this.auditor.getAccuracy(now);
    if (accuracy === undefined) {
      throw new Error("the auditor has received no report");
    }
    const { rule: _, ...totals } = accuracy;
    return totals;
  }
}

describe("the accuracy of a fixed window", () => {
  it("has an overshoot and a bound of (k − 1)(T − 1) if k − 1 isolates use their local allowance", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 10, { at: at(0) });
    for (const isolateName of ["b", "c", "d"]) {
      audit.observe(isolateName, 3, { at: at(1_000) });
    }
    expect(audit.getTotals()).toEqual({ admitted: 19, over: 9, under: 0, worst: 9, bound: 9 });
  });

  it("counts rejections below the limit as undershoot", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 7, { at: at(0) }).observe("b", 5, { at: at(1_000), outcome: "denied" });
    expect(audit.getTotals()).toMatchObject({ admitted: 7, over: 0, under: 3 });
  });

  it("is measured per calendar month, whatever the month's length", () => {
    const calendar = { unit: "month", timeZone: "UTC" } as const;
    const parseUtc = (day: string): EpochMs => epochMs(Date.parse(`${day}Z`));
    const audit = new AuditFixture(
      createRule({ calendar, window: MAX_WINDOW_LENGTH.month }),
      parseUtc("2027-01-15"),
    );
    for (const end of ["2027-02-28T23:59", "2027-03-31T23:59"]) {
      audit
        .observe("a", 10, { at: parseUtc(end.replace(/T.*/, "T00:00")) })
        .observe("b", 2, { at: parseUtc(end) });
      audit.observe("b", 3, { at: parseUtc(end), outcome: "denied" });
    }
    audit.observe("a", 10, { at: parseUtc("2027-04-01T00:00") });
    expect(audit.getTotals(parseUtc("2027-05-02"))).toEqual({
      admitted: 34,
      over: 4,
      under: 0,
      worst: 2,
      bound: 3,
    });
  });

  it("has a bound of 0 for an exact rule, also if Preview 1 has stored it with a reserve", () => {
    const rule = createRule();
    const policy = buildPolicy(rule, { lengthMs: rule.window, offsetMs: durationMs(0) });
    const reserve = { sources: 4, each: 3, claimed: 0 };
    for (const stored of [
      { ...policy, reserve },
      { ...policy, threshold: 1 },
    ]) {
      const audit = new AuditFixture(rule);
      audit.auditor = new Auditor();
      const first = { source: "first", seq: 1, rule: policy, stepMs: durationMs(1_000), windows: [] };
      audit.deliver(encodeReport(first), at(-1));
      const opened =
        decodeAudit(encodeAudit({ ...(audit.auditor.state ?? fail()), policy: stored })) ?? fail();
      // The converted state is stored again, and must open too.
      audit.auditor = new Auditor(decodeAudit(encodeAudit(opened)) ?? fail());
      audit.observe("a", 10, { at: at(0) }).observe("b", 1, { at: at(1_000) });
      expect(audit.getTotals()).toMatchObject({ over: 1, bound: 0 });
    }
  });

  it("adds the requests that on_failure allowed to the bound", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 10, { at: at(0) }).observe("b", 10, { at: at(0), outcome: "unowned" });
    expect(audit.getTotals()).toEqual({ admitted: 20, over: 10, under: 0, worst: 10, bound: 13 });
  });

  it("reports the window that exceeds its bound as the worst, not a larger overshoot within its bound", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 10, { at: at(0) });
    for (const isolateName of ["b", "c", "d"]) {
      audit.observe(isolateName, 3, { at: at(0) });
    }
    audit.observe("a", 14, { at: at(MINUTE) });
    expect(audit.getTotals()).toMatchObject({ worst: 4, bound: 0 });
  });

  it("replays each request with its whole cost, and the cheapest of a time step first", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 2, { at: at(0), cost: 4 });
    audit.observe("b", 1, { at: at(100), cost: 4, outcome: "denied" });
    audit.observe("b", 2, { at: at(5_000), outcome: "denied" });
    expect(audit.getTotals()).toMatchObject({ admitted: 8, under: 2 });
  });

  it("raises the bound if expensive requests leave part of the limit unused", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("b", 1, { at: at(0), cost: 3 });
    // The owner grants all 10 units, because it does not know about the other isolate.
    for (const [second, cost] of [4, 4, 2].entries()) {
      audit.observe("a", 1, { at: at(1_000 + second * 1_000), cost });
    }
    const { over, worst, bound } = audit.getTotals();
    expect([over, worst]).toEqual([4, 4]);
    expect(bound).toBeGreaterThanOrEqual(worst);
  });

  it("replays requests in time order, whatever the order of the reports", () => {
    const audit = new AuditFixture(createRule());
    audit.record("b", { at: at(0), cost: 9 });
    audit.observe("a", 2, { at: at(5_000), outcome: "denied" });
    audit.report("b", at(6_000));
    expect(audit.getTotals()).toMatchObject({ admitted: 9, over: 0, under: 1 });
  });

  it("is measured separately for each window and each key", () => {
    const audit = new AuditFixture(createRule());
    for (const window of [0, 1, 2]) {
      audit.observe("a", 12, { at: at(window * MINUTE) });
    }
    audit.observe("a", 12, { at: at(0), hi: 77 });
    expect(audit.getTotals()).toEqual({ admitted: 48, over: 8, under: 0, worst: 2, bound: 0 });
  });
});

describe("the accuracy of a sliding window", () => {
  const rule = createRule({ algorithm: "sliding-window" });

  it("frees each unit exactly one window after it was used", () => {
    const audit = new AuditFixture(rule);
    audit.observe("a", 10, { at: at(30_000) });
    audit.observe("a", 3, { at: at(MINUTE + 20_000) });
    audit.observe("a", 10, { at: at(MINUTE + 40_000) });
    // The first 10 units are free for the last requests, but the 3 that were allowed too early still count.
    expect(audit.getTotals()).toEqual({ admitted: 23, over: 3, under: 0, worst: 3, bound: 0 });
  });

  it("counts rejections as undershoot if quota had become free again", () => {
    const audit = new AuditFixture(rule);
    audit.observe("a", 10, { at: at(0) });
    audit.observe("a", 5, { at: at(1.5 * MINUTE), outcome: "denied" });
    expect(audit.getTotals()).toMatchObject({ over: 0, under: 5 });
  });

  it("accepts either decision within the time step in which quota becomes free", () => {
    for (const outcome of ["admitted", "denied"] as const) {
      const audit = new AuditFixture(rule);
      audit.observe("a", 10, { at: at(500) });
      audit.observe("a", 10, { at: at(MINUTE + 600), outcome });
      expect(audit.getTotals()).toMatchObject({ over: 0, under: 0 });
    }
  });

  it("counts no overshoot if quota is used just after a window boundary instead of just before it", () => {
    const audit = new AuditFixture(rule);
    audit.observe("a", 10, { at: at(MINUTE - 3_000) });
    // The limiter noticed two seconds late that the quota was free.
    audit.observe("a", 1, { at: at(2 * MINUTE - 2_000), outcome: "denied" });
    audit.observe("a", 10, { at: at(2 * MINUTE + 1_000) });
    expect(audit.getTotals()).toMatchObject({ admitted: 20, over: 0, under: 1 });
  });

  it("adds the local allowances of the previous window to the bound", () => {
    const audit = new AuditFixture(rule);
    for (const isolateName of ["b", "c"]) {
      audit.observe(isolateName, 3, { at: at(50_000) });
    }
    // The owner does not know about the other isolates.
    audit.observe("a", 10, { at: at(MINUTE + 10_000) });
    expect(audit.getTotals()).toEqual({ admitted: 16, over: 6, under: 0, worst: 6, bound: 6 });
  });

  it("skips a window that follows an incomplete one", () => {
    const audit = new AuditFixture(rule);
    audit.observe("a", 10, { at: at(0), isOverridden: true });
    // The window ends and is evaluated before the client returns.
    audit.getTotals(at(MINUTE + 50_000));
    for (const window of [1, 2, 3]) {
      audit.observe("a", 12, { at: at(window * MINUTE + 59_000) });
    }
    expect(audit.getTotals()).toMatchObject({ admitted: 24 });
  });
});

describe("the accuracy of a token bucket", () => {
  it("accounts for the burst and the refill rate", () => {
    // At 10 per minute, a time step of one second refills less than one token.
    const audit = new AuditFixture(createRule({ algorithm: "token-bucket", burst: 20 }));
    audit.observe("a", 20, { at: at(0) });
    audit.observe("a", 8, { at: at(30_000) });
    expect(audit.getTotals()).toMatchObject({ admitted: 28, over: 3, under: 0 });
  });
});

describe("an automatic ban", () => {
  it("is not counted as undershoot, because the exact counter bans the client too", () => {
    const rule = createRule({ blockFor: durationMs(2 * MINUTE) });
    const audit = new AuditFixture(rule);
    audit.observe("a", 10, { at: at(0) }).observe("a", 1, { at: at(1_000), outcome: "denied" });
    audit.observe("a", 5, { at: at(MINUTE), outcome: "denied" });
    expect(audit.getTotals()).toMatchObject({ admitted: 10, under: 0 });
  });
});

describe("the auditor skips incomplete data", () => {
  it("a window that had already started when the first report arrived", () => {
    const audit = new AuditFixture(createRule(), at(1_000));
    audit.observe("a", 15, { at: at(2_000) }).observe("a", 12, { at: at(MINUTE) });
    expect(audit.getTotals()).toMatchObject({ admitted: 12, over: 2 });
  });

  it("a window whose reports may still be in flight", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 15, { at: at(0) });
    expect(audit.getTotals(epochMs(T0 + MINUTE + AUDIT_WAIT - 1))).toMatchObject({ admitted: 0 });
    expect(audit.getTotals(epochMs(T0 + MINUTE + AUDIT_WAIT))).toMatchObject({ admitted: 15, over: 5 });
  });

  it("a window whose report arrives after its requests were replayed", () => {
    const audit = new AuditFixture(createRule({ window: durationMs(10 * MINUTE) }));
    audit.observe("a", 15, { at: at(0) });
    const late = audit.isolate("b");
    audit.record("b", { at: at(1_000) });
    const bytes = late.takeReport(0, at(1_000)) as Uint8Array;
    audit.deliver(bytes, at(3 * MINUTE));
    expect(audit.getTotals()).toMatchObject({ admitted: 0 });
  });

  it("all windows up to the time of an isolate's lost report", () => {
    const audit = new AuditFixture(createRule());
    audit.observe("a", 15, { at: at(0) });
    audit.record("b", { at: at(1_000), hi: 5 });
    const isolate = audit.isolate("b");
    isolate.takeReport(0, at(2_000));
    // The report is never acknowledged, and the next one reports the loss.
    const lost = epochMs(at(2_000) + OBSERVED_TTL);
    audit.report("b", lost);
    audit.observe("a", 12, { at: at(MINUTE) });
    expect(audit.getTotals()).toMatchObject({ admitted: 12, over: 2 });
  });

  it("only the window that exceeds the isolate's row limit", () => {
    const audit = new AuditFixture(createRule({ window: durationMs(60 * MINUTE) }));
    audit.record("a", { at: at(0), hi: 9 });
    for (let row = 0; row <= OBSERVED_ROWS_MAX; row += 1) {
      audit.record("a", { at: at(0), cost: row + 1 });
    }
    audit.report("a", at(1_000));
    expect(audit.getTotals(at(3 * 60 * MINUTE))).toMatchObject({ admitted: 1, over: 0 });
  });

  it("all current windows of an isolate that exceeds its window limit", () => {
    const audit = new AuditFixture(createRule());
    for (let key = 0; key <= OBSERVED_WINDOWS_MAX; key += 1) {
      audit.record("a", { at: at(0), hi: key });
    }
    audit.report("a", at(1_000));
    audit.observe("a", 11, { at: at(MINUTE) });
    expect(audit.getTotals()).toMatchObject({ admitted: 11, over: 1 });
  });

  it("keys beyond its key limit, until older keys expire", () => {
    const audit = new AuditFixture(createRule());
    for (let key = 0; key < AUDIT_KEYS_MAX + 50; key += 1) {
      audit.observe(`a${key % 8}`, 1, { at: at(0), hi: key });
    }
    expect(audit.auditor.state?.keys.size).toBe(AUDIT_KEYS_MAX);
    audit.observe("a", 1, { at: at(3 * MINUTE), hi: -1 });
    audit.observe("a", 11, { at: at(4 * MINUTE), hi: -2 });
    expect(audit.getTotals().over).toBe(1);
  });

  it("a key that exceeded the key limit, until one of its windows starts with a free slot", () => {
    const audit = new AuditFixture(createRule());
    for (let key = 0; key < AUDIT_KEYS_MAX; key += 1) {
      audit.observe(`a${key % 8}`, 1, { at: at(0), hi: key });
    }
    audit.observe("a", 10, { at: at(MINUTE), hi: -1 });
    // The other keys have expired, and the key returns within the same window.
    audit.observe("b", 1, { at: at(MINUTE + 50_000), outcome: "denied", hi: -2 });
    audit.observe("a", 5, { at: at(MINUTE + 51_000), hi: -1 });
    audit.observe("a", 11, { at: at(2 * MINUTE), hi: -1 });
    expect(audit.getTotals()).toMatchObject({ admitted: AUDIT_KEYS_MAX + 11, over: 1 });
  });

  it("keys beyond its key limit, until the older keys' usage has left the sliding window", () => {
    const audit = new AuditFixture(createRule({ algorithm: "sliding-window" }));
    for (let key = 0; key < AUDIT_KEYS_MAX; key += 1) {
      audit.observe(`a${key % 8}`, 1, { at: at(0), hi: key });
    }
    audit.getTotals(at(MINUTE + AUDIT_WAIT));
    // Nothing is left to replay, but the keys are kept because their usage still counts.
    expect(audit.auditor.state?.keys.size).toBe(AUDIT_KEYS_MAX);
    for (const time of [4 * MINUTE, 8 * MINUTE]) {
      audit.observe("a", 12, { at: at(time), hi: -1 });
    }
    expect(audit.getTotals()).toMatchObject({ admitted: AUDIT_KEYS_MAX + 12 });
  });
});

describe("an isolate's accuracy report", () => {
  it("passes its record of missing data on to the next report if it is lost", () => {
    const audit = new AuditFixture(createRule());
    for (let key = 0; key <= OBSERVED_WINDOWS_MAX; key += 1) {
      audit.record("a", { at: at(0), hi: key });
    }
    const isolate = audit.isolate("a");
    isolate.takeReport(0, at(1_000));
    const next = isolate.takeReport(0, epochMs(at(1_000) + OBSERVED_TTL)) as Uint8Array;
    expect(decodeReport(next)).toMatchObject({ value: { seq: 2, lostUntil: at(MINUTE) } });
  });

  it("frees the isolate's buffer for further rows", () => {
    const audit = new AuditFixture(createRule());
    for (const time of [0, MINUTE, 2 * MINUTE]) {
      for (let row = 0; row < OBSERVED_ROWS_MAX; row += 1) {
        audit.record("a", { at: at(time), cost: row + 1 });
      }
      const bytes = audit.isolate("a").takeReport(0, at(time)) as Uint8Array;
      const windows = [{ complete: true, rows: expect.objectContaining({ length: OBSERVED_ROWS_MAX }) }];
      expect(decodeReport(bytes)).toMatchObject({ value: { windows } });
      audit.isolate("a").onAcknowledged(0, bytes);
    }
  });

  it("is counted once if it is delivered several times", () => {
    const audit = new AuditFixture(createRule());
    audit.record("a", { at: at(0) });
    const bytes = audit.isolate("a").takeReport(0, at(0)) as Uint8Array;
    for (let copy = 0; copy < 3; copy += 1) {
      audit.deliver(bytes, at(copy));
    }
    expect(audit.getTotals()).toMatchObject({ admitted: 1 });
  });

  it("is resent unchanged until it is acknowledged, and newer requests go into the next one", () => {
    const audit = new AuditFixture(createRule());
    const isolate = audit.isolate("a");
    audit.record("a", { at: at(0) });
    const first = isolate.takeReport(0, at(0));
    audit.record("a", { at: at(1) });
    expect(isolate.takeReport(0, at(1))).toBe(first);
    isolate.onAcknowledged(0, first as Uint8Array);
    const second = isolate.takeReport(0, at(2)) as Uint8Array;
    expect(decodeReport(second)).toMatchObject({ value: { seq: 2, windows: [{ rows: [[0, 1, 1, 0, 0]] }] } });
    isolate.onAcknowledged(0, second);
    expect([isolate.takeReport(0, at(3)), isolate.getDueRules(at(3))]).toEqual([undefined, []]);
  });
});

describe("the recorded demand of clients", () => {
  it("is each client's peak per window over the last day, includes rejected requests, and survives a restart", () => {
    const audit = new AuditFixture(createRule({ algorithm: "sliding-window" }));
    // 10 requests are allowed and 12 are rejected. Half a window later, 4 more arrive.
    audit.observe("a", 10, { at: at(0) }).observe("a", 12, { at: at(100), outcome: "denied" });
    audit.observe("a", 4, { at: at(MINUTE / 2) }).observe("a", 3, { at: at(5 * MINUTE) });
    audit.getTotals(at(10 * MINUTE));
    audit.auditor = new Auditor(decodeAudit(encodeAudit(audit.auditor.state ?? fail())));
    expect(audit.auditor.getDemand(at(10 * MINUTE))).toEqual({ share: 0.01, clients: 2, peaks: [26, 1] });
    // Peaks expire after a day, but later ones remain.
    expect(audit.auditor.getDemand(epochMs(at(4 * MINUTE) + DEMAND_RETENTION))?.peaks).toEqual([3]);
    expect(audit.auditor.getDemand(epochMs(at(20 * MINUTE) + DEMAND_RETENTION))?.peaks).toEqual([]);
  });

  it("is kept for a smaller sample if there are too many clients, and reports the sample rate", () => {
    const demands = new DemandTracker();
    for (let client = 0; client < 3 * DEMANDS_MAX; client += 1) {
      const tag = Math.imul(client, 0x9e3779b1) >>> 0;
      demands.record(tag.toString(16).padStart(8, "0").padEnd(16, "0"), 1 + (client % 100), epochMs(T0));
    }
    const { share, clients, peaks } = demands.summarize(epochMs(T0));
    expect(share).toBe(0.01 / 4);
    expect(clients / (share / 0.01) / (3 * DEMANDS_MAX)).toBeCloseTo(1, 1);
    expect(peaks).toHaveLength(PEAKS_REPORTED_MAX);
  });
});

describe("an auditor that restarts from its stored row", () => {
  it("restores its complete state", () => {
    const audit = new AuditFixture(createRule({ algorithm: "sliding-window", blockFor: durationMs(MINUTE) }));
    const stored = () => {
      const state = audit.auditor.state ?? fail();
      expect(decodeAudit(encodeAudit(state))).toEqual(state);
      return [...state.keys.values()].at(-1) ?? fail();
    };
    // The state has more timestamps than are stored individually, a ban, and a request that on_failure allowed.
    for (let second = 0; second < 50; second += 1) {
      audit.observe("a", 1, { at: at(second * 1_000) });
    }
    audit
      .observe("b", 2, { at: at(50_000), outcome: "denied" })
      .observe("b", 1, { at: at(51_000), outcome: "unowned" });
    audit.getTotals(at(MINUTE + AUDIT_WAIT));
    const { actual, previous } = stored();
    expect(actual.slots.some(({ spanMs }) => spanMs !== undefined)).toBe(true);
    expect(actual.penaltyUntil).toBeGreaterThan(0);
    expect([previous?.sources.size, previous?.unowned]).toEqual([2, 1]);
    // Two windows are open: one has been replayed, and the other is waiting.
    for (const ms of [0, 50_000]) {
      audit.observe("a", 1, { at: at(MINUTE + AUDIT_WAIT + ms), cost: 3 });
    }
    expect([...stored().windows.values()]).toMatchObject([
      { admitted: 3, rows: [] },
      { admitted: 0, rows: [[35, 3, 1, 0, 0]] },
    ]);
  });

  it("loses no data, whether it restarts during a window or after it", () => {
    const audit = new AuditFixture(createRule({ algorithm: "sliding-window" }));
    const restart = () => {
      const state = audit.auditor.state;
      audit.auditor = new Auditor(state && decodeAudit(encodeAudit(state)));
    };
    for (const isolate of ["a", "b"]) {
      audit.observe(isolate, 8, { at: at(0) });
      restart();
    }
    audit.observe("a", 4, { at: at(MINUTE + 500) });
    restart();
    expect([1, 2, 3].map((seq) => audit.auditor.isDuplicate({ source: "a", seq }))).toEqual([
      true,
      true,
      false,
    ]);
    audit.getTotals(at(3 * MINUTE));
    restart();
    // The overshoot is 6. Half a second into the next window, the quota may already be free.
    expect(audit.getTotals()).toMatchObject({ admitted: 20, over: 6, worst: 6 });
  });

  it("reads a stored row with `meter` counters, and evaluates a key again once its history is complete", () => {
    const audit = new AuditFixture(createRule({ algorithm: "sliding-window" }));
    audit.observe("a", 12, { at: at(0) }).getTotals(at(3 * MINUTE));
    const { keys: _, demands: __, sources, ...state } = audit.auditor.state ?? fail();
    const meter = { window: T0 / MINUTE + 2, current: 10, previous: 0, fill: 0, fillAt: 0 };
    const windows = [[T0 / MINUTE + 2, { rows: [], admitted: 10, unowned: 0, exact: 10, sources: [1] }]];
    const key = { offsetMs: 0, exact: { meter, penaltyUntil: 0 }, trustedFrom: T0, windows };
    const stored = encode({ ...state, sources: [...sources], keys: [["0123456700000000", key]] });
    audit.auditor = new Auditor(decodeAudit(stored));
    expect(audit.auditor.state?.keys.size).toBe(1);
    for (const window of [3, 4, 5]) {
      audit.observe("a", 11, { at: at(window * MINUTE + 30_000) });
    }
    // The usage of the third window still counts in the fourth, so the fourth is not evaluated either.
    expect(audit.getTotals()).toMatchObject({ admitted: 12 + 22, over: 2 + 2 });
  });
});

const fail = (): never => {
  throw new Error("the auditor has received no report");
};

/** Creates an ideal, centralized limiter that knows the time of each request to the millisecond. */
function createExactLimiter(rule: Rule): (now: number, cost: number) => boolean {
  const counter = new ExactCounter();
  const alignment = { lengthMs: rule.window, offsetMs: durationMs(0) };
  return (now, cost) => counter.admits(at(now), [{ rule: { ...rule, cost }, key: "", grid: alignment }]);
}

describe("the auditor's exact counter", () => {
  const request = fc.record({
    gap: fc.integer({ min: 0, max: 9_000 }),
    cost: fc.integer({ min: 1, max: 3 }),
  });
  const requests = fc.array(request, { minLength: 1, maxLength: 120 });

  it.each(["fixed-window", "sliding-window", "token-bucket"] as const)(
    "finds no overshoot or undershoot in the decisions of an ideal limiter: %s",
    async (algorithm) => {
      const rule = createRule({ algorithm, limit: 12, burst: 12 });
      await fc.assert(
        fc.property(requests, (sequence) => {
          const audit = new AuditFixture(rule);
          const isAllowed = createExactLimiter(rule);
          let now = 0;
          let admitted = 0;
          for (const { gap, cost } of sequence) {
            now += gap;
            const isAdmitted = isAllowed(now, cost);
            if (isAdmitted) {
              admitted += cost;
            }
            audit.observe("a", 1, { at: at(now), cost, outcome: isAdmitted ? "admitted" : "denied" });
          }
          expect(audit.getTotals(at(now + 60 * MINUTE))).toMatchObject({ admitted, over: 0, under: 0 });
        }),
        { seed: 7 },
      );
    },
  );

  it("reports no false errors when it approximates the history of a busy client", () => {
    const rule = createRule({ algorithm: "sliding-window", limit: 300 });
    const audit = new AuditFixture(rule);
    const isAllowed = createExactLimiter(rule);
    let denied = 0;
    // The allowed requests span two windows.
    for (let now = 40_000; now < 7 * MINUTE; now += 125) {
      const isAdmitted = isAllowed(now, 1);
      if (!isAdmitted) {
        denied += 1;
      }
      audit.record("a", { at: at(now), outcome: isAdmitted ? "admitted" : "denied" });
      if (now % 5_000 === 0) {
        audit.report("a", at(now));
      }
    }
    audit.report("a", at(7 * MINUTE));
    expect(denied).toBeGreaterThan(500);
    expect(audit.getTotals()).toMatchObject({ admitted: 160 + 6 * 300, over: 0, under: 0 });
  });
});

it("an edit of the limit frees the rows that the auditor held for the old limit", () => {
  const getAllowedAfterEdit = (rowsBefore: number) => {
    const before = new AuditFixture(createRule());
    for (let row = 0; row < rowsBefore; row += 1) {
      before.observe("old", 1, { at: at(0) });
    }
    const edited = new AuditFixture(createRule({ limit: 20 }));
    edited.auditor = before.auditor;
    edited.observe("new", 1, { at: at(1) }).observe("new", 3, { at: at(10 * MINUTE) });
    return edited.auditor.getAccuracy(LONG_AFTER)?.admitted;
  };
  expect([0, AUDIT_ROWS_MAX].map(getAllowedAfterEdit)).toEqual([3, 3]);
});

/**
 * Isolates report to a hub that restarts, over a link that loses and duplicates messages. Every count arrives exactly
 * once.
 */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  decodeReceipt,
  encodeReceipt,
  KEYS_REPORTED_MAX,
  type Report,
  type ReportedKey,
} from "../../../../../plugins/metrics/logic/report.ts";
import {
  REPORT_BUSY_REQUESTS,
  REPORT_IDLE_MAX,
  REPORT_INTERVAL_MAX,
  REPORT_INTERVAL_MIN,
  REPORT_REPEAT_INTERVAL,
  Reporter,
} from "../../../../../plugins/metrics/logic/reporter.ts";
import {
  KEYS_RETAINED_MAX,
  KEYS_VISIBLE_FOR,
  REPORTER_RETENTION,
  REPORTERS_MAX,
  Reports,
} from "../../../../../plugins/metrics/logic/reports.ts";
import { Tally } from "../../../../../plugins/metrics/logic/tally.ts";
import { USAGE_INTERVAL } from "../../../../../plugins/usage/logic/parts.ts";
import { createRefusal, type Decision } from "../../../../../shared/isolate/decision.ts";
import { type OutboundMessage, POLL_INTERVAL } from "../../../../../shared/isolate/hub/flush-scheduler.ts";
import { type EpochMs, epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { ruleWith } from "../../../shared/rules/rule-fixtures.ts";
import { T0 } from "../../../support/test-owner.ts";
import { createReport, Hub, ISOLATE_STATUS, readReport } from "../test-hub.ts";
import { createScheduler } from "../test-scheduler.ts";

const rules = [ruleWith({ name: "a" }), ruleWith({ name: "b", limit: 7, ruleId: "b".repeat(16) })];
const createDecision = (index: number): Decision => createRefusal(rules[index] as (typeof rules)[number]);
const at = (ms: number): EpochMs => epochMs(T0 + ms);

const getStatus = () => ISOLATE_STATUS;
/** Builds a report of one request that matched no rule. */
const createMinimalReport = (source: string): Report => createReport(source, { unlimited: 1 });
const readMessage = (message: OutboundMessage | undefined): Report => readReport(message?.body);

/** Returns the hub's request totals for each rule, and for requests that matched no rule. */
function getTotals({ reports }: Hub, now: EpochMs): Record<string, number> {
  const { rules: counted, unlimited } = reports.getMetrics(now);
  const byRule = counted.map(({ name, counts }) => [name, counts.reduce((a, b) => a + b, 0)]);
  return { ...Object.fromEntries(byRule), unlimited };
}

const createKey = (used: number): ReportedKey => ({
  rule: "0".repeat(16),
  tag: used.toString(16).padStart(16, "0"),
  hash: null,
  label: null,
  window: 1,
  used,
  claimed: false,
  blockedUntil: null,
  blockedSince: null,
});

/** How long a request's execution context keeps polling for messages to send. */
const CONTEXT_MS = 27_000;

/** Creates an isolate that sends only metrics. */
function createIsolate(name: string) {
  const tally = new Tally(rules);
  const reporter = new Reporter(tally, name, getStatus);
  const scheduler = createScheduler(reporter);
  /** A request arrives, and its context starts polling. */
  const begin = (ms: number): void => scheduler.begin(at(ms), at(ms + CONTEXT_MS));
  /** Returns the message that is due now, if there is one. */
  const poll = (ms: number): OutboundMessage | undefined => scheduler.takeDue(at(ms))[0];
  return { tally, reporter, scheduler, begin, poll };
}

describe("an isolate's reports", () => {
  it("are sent five seconds after the first request if the isolate is busy", () => {
    const { tally, begin, poll } = createIsolate("x");
    begin(0);
    for (let count = 0; count < REPORT_BUSY_REQUESTS; count++) {
      tally.countUnlimited();
    }
    expect(poll(REPORT_INTERVAL_MIN - 1)).toBeUndefined();
    expect(readMessage(poll(REPORT_INTERVAL_MIN)).unlimited).toBe(REPORT_BUSY_REQUESTS);
    expect(poll(2 * REPORT_INTERVAL_MIN)).toBeUndefined();
  });

  it("are delayed until the context's last poll if there is little traffic", () => {
    const { tally, begin, poll } = createIsolate("x");
    begin(0);
    for (let ms = 0; ms < CONTEXT_MS; ms += POLL_INTERVAL) {
      if (ms % 5_000 === 0) {
        tally.countUnlimited();
      }
      expect(poll(ms)).toBeUndefined();
    }
    expect(readMessage(poll(CONTEXT_MS)).unlimited).toBe(6);
  });

  it("are sent within the maximum interval, even if each context is replaced before its last poll", () => {
    const { tally, begin, poll } = createIsolate("x");
    let reported = 0;
    for (let ms = 0; ms < 10 * CONTEXT_MS; ms += POLL_INTERVAL) {
      if (ms % (CONTEXT_MS - POLL_INTERVAL) === 0) {
        begin(ms);
      }
      if (ms % 5_000 === 0) {
        tally.countUnlimited();
      }
      if (poll(ms) !== undefined) {
        reported = ms;
      }
      expect(ms - reported).toBeLessThanOrEqual(REPORT_INTERVAL_MAX + POLL_INTERVAL);
    }
  });

  it("are resent unchanged until they are acknowledged, and afterwards are sent only if the counts change", () => {
    const { tally, reporter, begin, poll } = createIsolate("x");
    begin(0);
    tally.countUnlimited();
    const first = poll(CONTEXT_MS);
    begin(30_000);
    expect(poll(30_000 + CONTEXT_MS)).toEqual(first);
    reporter.onReply({ source: "x.1", seq: 1 });
    begin(60_000);
    expect(poll(60_000 + CONTEXT_MS)).toBeUndefined();
    begin(90_000);
    tally.countUnlimited();
    const { seq, unlimited } = readMessage(poll(90_000 + CONTEXT_MS));
    expect([seq, unlimited]).toEqual([2, 2]);
  });

  it("stop when their context ends, and the next request's context sends the remaining counts", () => {
    const { tally, scheduler, begin, poll } = createIsolate("x");
    begin(0);
    tally.countUnlimited();
    poll(CONTEXT_MS);
    tally.countUnlimited();
    expect(scheduler.needsContext(at(CONTEXT_MS))).toBe(false);
    begin(CONTEXT_MS + 1);
    expect(readMessage(poll(2 * CONTEXT_MS + 1)).unlimited).toBe(2);
  });

  it("are sent on the next poll after each change while a dashboard is watching", () => {
    const { tally, reporter, begin, poll } = createIsolate("x");
    begin(0);
    tally.countUnlimited();
    reporter.markWatched(at(30_000), at(0));
    expect(poll(1)).toBeDefined();
    expect(poll(POLL_INTERVAL)).toBeUndefined();
    tally.countUnlimited();
    expect(poll(2 * POLL_INTERVAL)).toBeDefined();
    // A block was announced, although no request arrived.
    reporter.markDirty();
    expect(poll(3 * POLL_INTERVAL)).toBeDefined();
  });

  it("include the request that started the context, once it is decided", () => {
    const { tally, reporter, begin, poll } = createIsolate("x");
    reporter.markWatched(at(30_000), at(0));
    begin(0);
    poll(1);
    expect(poll(2)).toBeUndefined();
    tally.countUnlimited();
    expect(readMessage(poll(POLL_INTERVAL)).unlimited).toBe(1);
  });

  it("are rebuilt with a new sequence number if the hub cannot read one, and only a matching receipt acknowledges them", () => {
    const { tally, reporter, begin, poll } = createIsolate("x");
    begin(0);
    tally.countUnlimited();
    const first = poll(CONTEXT_MS);
    expect(reporter.onReply({ error: "malformed", speaks: 1 })).toBe("malformed");
    begin(60_000);
    const again = poll(60_000 + CONTEXT_MS);
    expect(again).not.toEqual(first);
    expect([readMessage(again).seq, readMessage(again).unlimited]).toEqual([2, 1]);
    // No report with this sequence number was sent.
    reporter.onReply({ source: "x.1", seq: 3 });
    expect(reporter.getInterval(at(90_000))).toBe(REPORT_REPEAT_INTERVAL);
    reporter.markLost();
    expect(reporter.getInterval(at(90_000))).toBe(REPORT_INTERVAL_MAX);
    // A receipt may arrive twice.
    for (const _ of [1, 2]) {
      reporter.onReply({ source: "x.1", seq: 2 });
    }
    expect(reporter.getInterval(at(90_000))).toBeUndefined();
    tally.countUnlimited();
    begin(200_000);
    expect(readMessage(poll(200_000 + CONTEXT_MS)).seq).toBe(3);
    reporter.markLost();
    reporter.onReply({ source: "x.1", seq: 2 });
    expect(reporter.getInterval(at(230_000))).toBe(REPORT_INTERVAL_MAX);
    reporter.onReply({ source: "x.1", seq: 3 });
    expect(reporter.getInterval(at(230_000))).toBeUndefined();
  });

  it("are not sent if nothing was counted", () => {
    const { begin, poll } = createIsolate("x");
    begin(0);
    expect(poll(CONTEXT_MS)).toBeUndefined();
  });
});

describe("usage records", () => {
  it("are sent by the next request's context even if the clock goes back by an hour", () => {
    const usage = {
      batchDelayMs: USAGE_INTERVAL,
      getPendingMessages: () => ["used"],
      onMessage: () => undefined,
    };
    const scheduler = createScheduler(new Reporter(new Tally(rules), "x", getStatus), usage);
    scheduler.begin(at(0), at(CONTEXT_MS));
    expect(scheduler.takeDue(at(USAGE_INTERVAL))).toHaveLength(1);
    const back = -3_600_000;
    expect(scheduler.needsContext(at(back))).toBe(true);
    scheduler.begin(at(back), at(back + CONTEXT_MS));
    expect(scheduler.takeDue(at(back + USAGE_INTERVAL))).toHaveLength(1);
  });
});

/** The events of a random scenario. */
type Event =
  | { readonly kind: "request"; readonly isolate: number; readonly rule: number }
  | {
      readonly kind: "report";
      readonly isolate: number;
      readonly delivery: "ok" | "lost" | "reply-lost" | "twice";
    }
  | { readonly kind: "restart" }
  | { readonly kind: "old"; readonly index: number }
  | { readonly kind: "time"; readonly ms: number };

const isolate = fc.nat(2);
const eventArbitrary: fc.Arbitrary<Event> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("request" as const), isolate, rule: fc.nat(2) }) },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("report" as const),
      isolate,
      delivery: fc.constantFrom("ok" as const, "lost" as const, "reply-lost" as const, "twice" as const),
    }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: "restart" as const }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("old" as const), index: fc.nat(50) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("time" as const),
      ms: fc.constantFrom(1_000, 20_000, REPORT_IDLE_MAX + 1, REPORTER_RETENTION + 1),
    }),
  },
);

/** Runs the events and delivers the remaining reports. Returns the true totals and the hub's totals. */
function runScenario(events: readonly Event[]) {
  const isolates = [0, 1, 2].map((index) => createIsolate(`isolate${index}`));
  const hub = new Hub(at(0));
  const sent: Uint8Array[] = [];
  const expected: Record<string, number> = { unlimited: 0 };
  let now = 0;
  const report = (index: number, delivery: "ok" | "lost" | "reply-lost" | "twice"): void => {
    const { scheduler, begin, poll } = isolates[index] as (typeof isolates)[number];
    begin(now);
    now += CONTEXT_MS;
    const message = poll(now);
    if (message?.method !== "report") {
      return;
    }
    if (delivery === "lost") {
      scheduler.onReply(message, undefined, at(now));
      return;
    }
    sent.push(message.body as Uint8Array);
    const receipt = hub.store.store(readReport(message.body), at(now));
    if (delivery === "twice") {
      hub.store.store(readReport(message.body), at(now));
    }
    scheduler.onReply(
      message,
      delivery === "reply-lost" ? undefined : { value: encodeReceipt(receipt) },
      at(now),
    );
  };
  for (const event of events) {
    if (event.kind === "request") {
      const { tally } = isolates[event.isolate] as (typeof isolates)[number];
      const rule = rules[event.rule];
      if (rule === undefined) {
        tally.countUnlimited();
      } else {
        tally.countDecision(createDecision(event.rule));
      }
      const name = rule?.name ?? "unlimited";
      expected[name] = (expected[name] ?? 0) + 1;
    } else if (event.kind === "report") {
      report(event.isolate, event.delivery);
    } else if (event.kind === "restart") {
      hub.restart(at(now));
    } else if (event.kind === "time") {
      now += event.ms;
    } else {
      // Deliver an old report again, as if it had been delayed for a long time.
      const frame = sent[event.index % Math.max(1, sent.length)];
      if (frame !== undefined) {
        hub.store.store(readReport(frame), at(now));
      }
    }
  }
  // Two rounds are needed: an unacknowledged report is sent first, and the newer counts after it.
  for (const round of [0, 1]) {
    for (const index of isolates.keys()) {
      report(index, round === 0 ? "ok" : "twice");
    }
  }
  hub.restart(at(now));
  return { expected, actual: getTotals(hub, at(now)) };
}

describe("the keys that isolates report to a hub", () => {
  it("are bounded however many isolates report, and each isolate's busiest are kept", () => {
    const reports = new Reports();
    const isolates = KEYS_RETAINED_MAX / 5;
    const keys = Array.from({ length: KEYS_REPORTED_MAX }, (_, index) =>
      createKey(KEYS_REPORTED_MAX - index),
    );
    for (const seq of [1, 2]) {
      for (let index = 0; index < isolates; index++) {
        reports.addReport({ ...createMinimalReport(`s${index}`), seq, keys }, at(0));
      }
    }
    const kept = reports.listKeys(at(0));
    expect(kept).toHaveLength(KEYS_RETAINED_MAX);
    expect(Math.min(...kept.map(({ used }) => used))).toBe(KEYS_REPORTED_MAX - 4);
    // A single isolate keeps all its keys.
    const few = new Reports();
    few.addReport({ ...createMinimalReport("x"), keys }, at(0));
    expect(few.listKeys(at(0))).toHaveLength(KEYS_REPORTED_MAX);
  });
});

describe("a restarted hub", () => {
  it("does not count an isolate as active if its last report is old, but keeps its counts", () => {
    const hub = new Hub(at(0));
    const { tally, reporter } = createIsolate("x");
    tally.countUnlimited();
    hub.store.store(readReport(reporter.nextReport(at(0))), at(0));
    hub.restart(at(KEYS_VISIBLE_FOR - 1));
    expect(hub.reports.getMetrics(at(KEYS_VISIBLE_FOR - 1)).pops).toMatchObject([{ isolates: 1 }]);
    hub.restart(at(KEYS_VISIBLE_FOR + 1));
    expect(hub.reports.getMetrics(at(KEYS_VISIBLE_FOR + 1)).pops).toEqual([]);
    expect(getTotals(hub, at(KEYS_VISIBLE_FOR + 1))).toEqual({ unlimited: 1 });
  });
});

describe("a hub's totals", () => {
  it("include each request once, despite lost messages, duplicates and restarts", async () => {
    await fc.assert(
      fc.property(fc.array(eventArbitrary, { maxLength: 60 }), (events) => {
        const { expected, actual } = runScenario(events);
        expect(actual).toEqual(expected);
      }),
      { numRuns: cases(2_000) },
    );
  });

  it("include each eviction from the client table once, even if an idle isolate starts a new tally", () => {
    const tally = new Tally(rules);
    let replacements = 0;
    const reporter = new Reporter(tally, "x", () => ({ ...getStatus(), replacements }));
    const hub = new Hub(at(0));
    let now = 0;
    for (const [waitedMs, evicted] of [
      [0, 3],
      [REPORT_IDLE_MAX + 1, 2],
      [1_000, 4],
    ] as const) {
      now += waitedMs;
      replacements += evicted;
      tally.countUnlimited();
      reporter.onReply(hub.store.store(readReport(reporter.nextReport(at(now))), at(now)));
    }
    expect(hub.reports.getMetrics(at(now))).toMatchObject({ unlimited: 3, replacements: 9 });
  });

  it("include each request once if an isolate is archived before its last report arrives", () => {
    const request = (isolate: number) => ({ kind: "request", isolate, rule: 2 }) as const;
    const report = (isolate: number, delivery: "ok" | "lost" | "reply-lost") =>
      ({ kind: "report", isolate, delivery }) as const;
    for (const delivery of ["lost", "reply-lost"] as const) {
      for (const restart of [[], [{ kind: "restart" } as const]]) {
        const { expected, actual } = runScenario([
          ...[request(0), report(0, "ok"), request(0), report(0, delivery)],
          ...[{ kind: "time", ms: REPORTER_RETENTION + 1 } as const, request(1), report(1, "ok")],
          ...[...restart, request(0), report(0, "ok"), request(0)],
        ]);
        expect(actual).toEqual(expected);
      }
    }
  });

  it("are unchanged when isolates are archived because they are too old or too many", () => {
    const reports = new Reports();
    for (let index = 0; index < REPORTERS_MAX + 3; index++) {
      reports.addReport(createMinimalReport(`s${index}`), at(index));
    }
    expect(reports.compact(at(REPORTERS_MAX + 3))).toEqual({ archived: ["s0", "s1", "s2"], base: true });
    expect(reports.size).toBe(REPORTERS_MAX);
    expect(reports.getMetrics(at(REPORTERS_MAX + 3)).unlimited).toBe(REPORTERS_MAX + 3);
    // An archived isolate's report arrives again.
    expect(reports.addReport(createMinimalReport("s1"), at(REPORTERS_MAX + 4))).toBe(false);
    const receipt = { source: "s1", seq: 1, putAway: true };
    expect(reports.buildReceipt({ ...createMinimalReport("s1"), seq: 2 })).toEqual(receipt);
    const decoded = decodeReceipt(encodeReceipt(receipt));
    expect(decoded.ok && decoded.value).toEqual(receipt);
    expect(reports.compact(at(REPORTERS_MAX + 4 + REPORTER_RETENTION)).archived).toHaveLength(REPORTERS_MAX);
    expect(reports.getMetrics(at(REPORTER_RETENTION)).unlimited).toBe(REPORTERS_MAX + 3);
  });
});

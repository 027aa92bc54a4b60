/** Isolates that report and a hub that restarts, over a link that loses and repeats: every count arrives, and once. */

import fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  decodeReceipt,
  encodeReceipt,
  KEYS_REPORTED_MAX,
  type Report,
  type ReportedKey,
} from "../../../plugins/metrics/logic/report.ts";
import {
  REPORT_BUSY_REQUESTS,
  REPORT_IDLE_MAX,
  REPORT_INTERVAL_MAX,
  REPORT_INTERVAL_MIN,
  Reporter,
} from "../../../plugins/metrics/logic/reporter.ts";
import {
  KEYS_RETAINED_MAX,
  KEYS_VISIBLE_FOR,
  REPORTER_RETENTION,
  REPORTERS_MAX,
  Reports,
} from "../../../plugins/metrics/logic/reports.ts";
import { Tally } from "../../../plugins/metrics/logic/tally.ts";
import { USAGE_INTERVAL } from "../../../plugins/usage/logic/parts.ts";
import { type OutboundMessage, POLL_INTERVAL } from "../../../shared/hub/flush-scheduler.ts";
import { createRefusal, type Decision } from "../../../shared/isolate/decision.ts";
import { type EpochMs, epochMs } from "../../../shared/time.ts";
import { cases } from "../../length.ts";
import { T0 } from "../core/credit-owner.ts";
import { ruleWith } from "../rules/rule-with.ts";
import { Hub, readReport, reportOf, SITUATION } from "./hub.ts";
import { lettersOf } from "./letters.ts";

const rules = [ruleWith({ name: "a" }), ruleWith({ name: "b", limit: 7, version: "b".repeat(16) })];
const decision = (index: number): Decision => createRefusal(rules[index] as (typeof rules)[number]);
const at = (ms: number): EpochMs => epochMs(T0 + ms);

const situation = () => SITUATION;
/** Says that one request was under no rule. */
const emptyReport = (source: string): Report => reportOf(source, { unlimited: 1 });
const readOf = (letter: OutboundMessage | undefined): Report => readReport(letter?.body);

/** Requests that a hub has counted in all, by rule, and those under none. */
function totals({ reports }: Hub, now: EpochMs): Record<string, number> {
  const { rules: counted, unlimited } = reports.getMetrics(now);
  const byRule = counted.map(({ name, counts }) => [name, counts.reduce((a, b) => a + b, 0)]);
  return { ...Object.fromEntries(byRule), unlimited };
}

const keyOf = (used: number): ReportedKey => ({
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

/** How long a request's context looks what there is to tell. */
const CONTEXT = 27_000;

/** An isolate that has nothing to tell but counts. */
function isolateOf(name: string) {
  const tally = new Tally(rules);
  const reporting = new Reporter(tally, name, situation);
  const letters = lettersOf(reporting);
  /** A request comes, and its context looks from now on. */
  const begin = (ms: number): void => letters.begin(at(ms), at(ms + CONTEXT));
  /** What leaves now, if anything does. */
  const look = (ms: number): OutboundMessage | undefined => letters.takeDue(at(ms))[0];
  return { tally, reporting, letters, begin, look };
}

describe("an isolate's reports", () => {
  it("leave five seconds after the first request of a busy isolate", () => {
    const { tally, begin, look } = isolateOf("x");
    begin(0);
    for (let count = 0; count < REPORT_BUSY_REQUESTS; count++) tally.countUnlimited();
    expect(look(REPORT_INTERVAL_MIN - 1)).toBeUndefined();
    expect(readOf(look(REPORT_INTERVAL_MIN)).unlimited).toBe(REPORT_BUSY_REQUESTS);
    expect(look(2 * REPORT_INTERVAL_MIN)).toBeUndefined();
  });

  it("gather for longer where there is little to say: one leaves with the context's last look", () => {
    const { tally, begin, look } = isolateOf("x");
    begin(0);
    for (let ms = 0; ms < CONTEXT; ms += POLL_INTERVAL) {
      if (ms % 5_000 === 0) tally.countUnlimited();
      expect(look(ms)).toBeUndefined();
    }
    expect(readOf(look(CONTEXT)).unlimited).toBe(6);
  });

  it("leave in time, though each context has a successor before its last look", () => {
    const { tally, begin, look } = isolateOf("x");
    let reported = 0;
    for (let ms = 0; ms < 10 * CONTEXT; ms += POLL_INTERVAL) {
      if (ms % (CONTEXT - POLL_INTERVAL) === 0) begin(ms);
      if (ms % 5_000 === 0) tally.countUnlimited();
      if (look(ms) !== undefined) reported = ms;
      expect(ms - reported).toBeLessThanOrEqual(REPORT_INTERVAL_MAX + POLL_INTERVAL);
    }
  });

  it("are the same bytes until they are acknowledged, if nothing is new, and then only what is", () => {
    const { tally, reporting, begin, look } = isolateOf("x");
    begin(0);
    tally.countUnlimited();
    const first = look(CONTEXT);
    begin(30_000);
    expect(look(30_000 + CONTEXT)).toEqual(first);
    reporting.onReply({ source: "x.1", seq: 1 });
    begin(60_000);
    expect(look(60_000 + CONTEXT)).toBeUndefined();
    begin(90_000);
    tally.countUnlimited();
    const { seq, unlimited } = readOf(look(90_000 + CONTEXT));
    expect([seq, unlimited]).toEqual([2, 2]);
  });

  it("end with their context: what is left is the next request's", () => {
    const { tally, letters, begin, look } = isolateOf("x");
    begin(0);
    tally.countUnlimited();
    look(CONTEXT);
    tally.countUnlimited();
    expect(letters.needsContext(at(CONTEXT))).toBe(false);
    begin(CONTEXT + 1);
    expect(readOf(look(2 * CONTEXT + 1)).unlimited).toBe(2);
  });

  it("leave at once, and with each look, while somebody looks", () => {
    const { tally, reporting, begin, look } = isolateOf("x");
    begin(0);
    tally.countUnlimited();
    reporting.markWatched(at(30_000), at(0));
    expect(look(1)).toBeDefined();
    expect(look(POLL_INTERVAL)).toBeUndefined();
    tally.countUnlimited();
    expect(look(2 * POLL_INTERVAL)).toBeDefined();
    // A block was heard, without a request.
    reporting.markDirty();
    expect(look(3 * POLL_INTERVAL)).toBeDefined();
  });

  it("have the request that their context began with, once it is decided", () => {
    const { tally, reporting, begin, look } = isolateOf("x");
    reporting.markWatched(at(30_000), at(0));
    begin(0);
    look(1);
    expect(look(2)).toBeUndefined();
    tally.countUnlimited();
    expect(readOf(look(POLL_INTERVAL)).unlimited).toBe(1);
  });

  it("are made anew when the hub cannot read one", () => {
    const { tally, reporting, begin, look } = isolateOf("x");
    begin(0);
    tally.countUnlimited();
    const first = look(CONTEXT);
    expect(reporting.onReply({ error: "malformed", speaks: 1 })).toBe("malformed");
    begin(60_000);
    const again = look(60_000 + CONTEXT);
    expect(again).not.toEqual(first);
    expect([readOf(again).seq, readOf(again).unlimited]).toEqual([2, 1]);
    // Nobody sent that one.
    reporting.onReply({ source: "x.1", seq: 3 });
    expect(reporting.getInterval(at(90_000))).toBeUndefined();
    reporting.markLost();
    expect(reporting.getInterval(at(90_000))).toBe(REPORT_INTERVAL_MAX);
    // A receipt may come twice.
    for (const _ of [1, 2]) reporting.onReply({ source: "x.1", seq: 2 });
    expect(reporting.getInterval(at(90_000))).toBeUndefined();
    tally.countUnlimited();
    begin(200_000);
    expect(readOf(look(200_000 + CONTEXT)).seq).toBe(3);
    reporting.markLost();
    reporting.onReply({ source: "x.1", seq: 2 });
    expect(reporting.getInterval(at(230_000))).toBe(REPORT_INTERVAL_MAX);
    reporting.onReply({ source: "x.1", seq: 3 });
    expect(reporting.getInterval(at(230_000))).toBeUndefined();
  });

  it("say nothing where nothing was counted", () => {
    const { begin, look } = isolateOf("x");
    begin(0);
    expect(look(CONTEXT)).toBeUndefined();
  });
});

describe("clients' usage", () => {
  it("is told by the next request's context though the clock was put back by an hour", () => {
    const usage = {
      batchDelayMs: USAGE_INTERVAL,
      getPendingMessages: () => ["used"],
      onMessage: () => undefined,
    };
    const letters = lettersOf(new Reporter(new Tally(rules), "x", situation), usage);
    letters.begin(at(0), at(CONTEXT));
    expect(letters.takeDue(at(USAGE_INTERVAL))).toHaveLength(1);
    const back = -3_600_000;
    expect(letters.needsContext(at(back))).toBe(true);
    letters.begin(at(back), at(back + CONTEXT));
    expect(letters.takeDue(at(back + USAGE_INTERVAL))).toHaveLength(1);
  });
});

/** What can happen, each with the isolate it happens to. */
type Event =
  | { readonly kind: "request"; readonly isolate: number; readonly rule: number }
  | { readonly kind: "report"; readonly isolate: number; readonly fate: "ok" | "lost" | "unheard" | "twice" }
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
      fate: fc.constantFrom("ok" as const, "lost" as const, "unheard" as const, "twice" as const),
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

/** Plays events, delivers what is left, and returns what was counted and what the hub says. */
function play(events: readonly Event[]) {
  const isolates = [0, 1, 2].map((index) => isolateOf(`isolate${index}`));
  const hub = new Hub(at(0));
  const sent: Uint8Array[] = [];
  const expected: Record<string, number> = { unlimited: 0 };
  let now = 0;
  const report = (index: number, fate: "ok" | "lost" | "unheard" | "twice"): void => {
    const { letters, begin, look } = isolates[index] as (typeof isolates)[number];
    begin(now);
    now += CONTEXT;
    const letter = look(now);
    if (letter?.method !== "report") return;
    if (fate === "lost") {
      letters.onReply(letter, undefined, at(now));
      return;
    }
    sent.push(letter.body as Uint8Array);
    const receipt = hub.store.store(readReport(letter.body), at(now));
    if (fate === "twice") hub.store.store(readReport(letter.body), at(now));
    letters.onReply(letter, fate === "unheard" ? undefined : { value: encodeReceipt(receipt) }, at(now));
  };
  for (const event of events) {
    if (event.kind === "request") {
      const { tally } = isolates[event.isolate] as (typeof isolates)[number];
      const rule = rules[event.rule];
      if (rule === undefined) tally.countUnlimited();
      else tally.countDecision(decision(event.rule));
      const name = rule?.name ?? "unlimited";
      expected[name] = (expected[name] ?? 0) + 1;
    } else if (event.kind === "report") report(event.isolate, event.fate);
    else if (event.kind === "restart") hub.restart(at(now));
    else if (event.kind === "time") now += event.ms;
    else {
      // A call that was under way for very long.
      const frame = sent[event.index % Math.max(1, sent.length)];
      if (frame !== undefined) hub.store.store(readReport(frame), at(now));
    }
  }
  // Twice: a report that nobody acknowledged goes first, then what was counted since.
  for (const round of [0, 1])
    for (const index of isolates.keys()) report(index, round === 0 ? "ok" : "twice");
  hub.restart(at(now));
  return { expected, said: totals(hub, at(now)) };
}

describe("the clients that a hub is told of", () => {
  it("are kept in bounds however many isolates report, and the busiest of each isolate first", () => {
    const reports = new Reports();
    const isolates = KEYS_RETAINED_MAX / 5;
    const keys = Array.from({ length: KEYS_REPORTED_MAX }, (_, index) => keyOf(KEYS_REPORTED_MAX - index));
    for (const seq of [1, 2])
      for (let index = 0; index < isolates; index++)
        reports.addReport({ ...emptyReport(`s${index}`), seq, keys }, at(0));
    const kept = reports.listKeys(at(0));
    expect(kept).toHaveLength(KEYS_RETAINED_MAX);
    expect(Math.min(...kept.map(({ used }) => used))).toBe(KEYS_REPORTED_MAX - 4);
    // One isolate alone is shown whole.
    const few = new Reports();
    few.addReport({ ...emptyReport("x"), keys }, at(0));
    expect(few.listKeys(at(0))).toHaveLength(KEYS_REPORTED_MAX);
  });
});

describe("a restarted hub", () => {
  it("takes nobody for alive who was silent for long", () => {
    const hub = new Hub(at(0));
    const { tally, reporting } = isolateOf("x");
    tally.countUnlimited();
    hub.store.store(readReport(reporting.nextReport(at(0))), at(0));
    hub.restart(at(KEYS_VISIBLE_FOR - 1));
    expect(hub.reports.getMetrics(at(KEYS_VISIBLE_FOR - 1)).pops).toMatchObject([{ isolates: 1 }]);
    hub.restart(at(KEYS_VISIBLE_FOR + 1));
    expect(hub.reports.getMetrics(at(KEYS_VISIBLE_FOR + 1)).pops).toEqual([]);
    expect(totals(hub, at(KEYS_VISIBLE_FOR + 1))).toEqual({ unlimited: 1 });
  });
});

describe("counts", () => {
  it("arrive once, whatever is lost, repeated or restarted", () => {
    fc.assert(
      fc.property(fc.array(eventArbitrary, { maxLength: 60 }), (events) => {
        const { expected, said } = play(events);
        expect(said).toEqual(expected);
      }),
      { numRuns: cases(2_000) },
    );
  });

  it("of what the table pushed out arrive once, too, though an idle isolate begins another tally", () => {
    const tally = new Tally(rules);
    let replacements = 0;
    const reporting = new Reporter(tally, "x", () => ({ ...situation(), replacements }));
    const hub = new Hub(at(0));
    let now = 0;
    for (const [waited, pushedOut] of [
      [0, 3],
      [REPORT_IDLE_MAX + 1, 2],
      [1_000, 4],
    ] as const) {
      now += waited;
      replacements += pushedOut;
      tally.countUnlimited();
      reporting.onReply(hub.store.store(readReport(reporting.nextReport(at(now))), at(now)));
    }
    expect(hub.reports.getMetrics(at(now))).toMatchObject({ unlimited: 3, replacements: 9 });
  });

  it("arrive once when an isolate was put away before its last report was delivered", () => {
    const request = (isolate: number) => ({ kind: "request", isolate, rule: 2 }) as const;
    const report = (isolate: number, fate: "ok" | "lost" | "unheard") =>
      ({ kind: "report", isolate, fate }) as const;
    for (const fate of ["lost", "unheard"] as const)
      for (const restart of [[], [{ kind: "restart" } as const]]) {
        const { expected, said } = play([
          ...[request(0), report(0, "ok"), request(0), report(0, fate)],
          ...[{ kind: "time", ms: REPORTER_RETENTION + 1 } as const, request(1), report(1, "ok")],
          ...[...restart, request(0), report(0, "ok"), request(0)],
        ]);
        expect(said).toEqual(expected);
      }
  });

  it("are kept when an isolate is put away, and when there are too many", () => {
    const reports = new Reports();
    for (let index = 0; index < REPORTERS_MAX + 3; index++)
      reports.addReport(emptyReport(`s${index}`), at(index));
    expect(reports.compact(at(REPORTERS_MAX + 3))).toEqual({ archived: ["s0", "s1", "s2"], base: true });
    expect(reports.size).toBe(REPORTERS_MAX);
    expect(reports.getMetrics(at(REPORTERS_MAX + 3)).unlimited).toBe(REPORTERS_MAX + 3);
    // One of those gone is repeated.
    expect(reports.addReport(emptyReport("s1"), at(REPORTERS_MAX + 4))).toBe(false);
    const receipt = { source: "s1", seq: 1, putAway: true };
    expect(reports.buildReceipt({ ...emptyReport("s1"), seq: 2 })).toEqual(receipt);
    const read = decodeReceipt(encodeReceipt(receipt));
    expect(read.ok && read.value).toEqual(receipt);
    expect(reports.compact(at(REPORTERS_MAX + 4 + REPORTER_RETENTION)).archived).toHaveLength(REPORTERS_MAX);
    expect(reports.getMetrics(at(REPORTER_RETENTION)).unlimited).toBe(REPORTERS_MAX + 3);
  });
});

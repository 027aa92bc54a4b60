/** Live accuracy: what isolates saw of sampled keys, held against one exact count. */

import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ExactCounter } from "../../../loadtest/replay/exact-counter.ts";
import { decodeAudit, encodeAudit } from "../../../plugins/accuracy/logic/audit-row.ts";
import {
  AUDIT_KEYS_MAX,
  AUDIT_ROWS_MAX,
  AUDIT_WAIT,
  Auditor,
} from "../../../plugins/accuracy/logic/auditor.ts";
import {
  DEMAND_RETENTION,
  DEMANDS_MAX,
  DemandTracker,
  PEAKS_REPORTED_MAX,
} from "../../../plugins/accuracy/logic/demand.ts";
import {
  OBSERVED_ROWS_MAX,
  OBSERVED_TTL,
  OBSERVED_WINDOWS_MAX,
  Observations,
} from "../../../plugins/accuracy/logic/observations.ts";
import { decodeReport, encodeReport } from "../../../plugins/accuracy/logic/report.ts";
import { MAX_WINDOW_LENGTH } from "../../../shared/calendar.ts";
import type { AuditSample } from "../../../shared/isolate/sample-buffer.ts";
import { encode } from "../../../shared/protocol/codec.ts";
import { buildPolicy } from "../../../shared/rules/policy.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { durationMs, type EpochMs, epochMs } from "../../../shared/time.ts";
import { ruleWith } from "../rules/rule-with.ts";

/** A key whose windows begin at whole minutes: its tag's lower half is 0. */
const KEY = { ruleIndex: 0, hi: 0x01234567, lo: 0 };
const MINUTE = 60_000;
/** The first moment of a window of a minute. */
const T0 = 30_000_000 * MINUTE;
const at = (ms: number): EpochMs => epochMs(T0 + ms);
const LONG_AFTER = at(60 * MINUTE);

/** Ten a minute, of which an isolate admits three silently. */
const fixed = ruleWith;

/** Isolates and the auditor of one rule. Everything that is seen is reported at once. */
class Site {
  readonly rule: Rule;
  auditor: Auditor;
  readonly #isolates = new Map<string, Observations>();

  /** @param since when the auditor hears of the rule for the first time */
  constructor(rule: Rule, since: EpochMs = at(-10 * MINUTE + 1)) {
    this.rule = rule;
    this.auditor = new Auditor();
    this.saw("first", 1, { at: since, hi: 1, lo: 0, outcome: "denied" });
  }

  isolate(name: string): Observations {
    const known = this.#isolates.get(name) ?? new Observations(name, [this.rule]);
    this.#isolates.set(name, known);
    return known;
  }

  /** Lets an isolate see so many requests, and report them. */
  saw(isolate: string, requests: number, part: Partial<AuditSample> & { at: EpochMs }): this {
    for (let request = 0; request < requests; request += 1) this.note(isolate, part);
    return this.report(isolate, part.at);
  }

  note(isolate: string, part: Partial<AuditSample> & { at: EpochMs }): void {
    const common = { ...KEY, cost: 1, outcome: "admitted" as const, isOverridden: false };
    this.isolate(isolate).record({ ...common, ...part });
  }

  report(isolate: string, now: EpochMs): this {
    const observations = this.isolate(isolate);
    const bytes = observations.takeReport(0, now);
    if (bytes === undefined) return this;
    this.deliver(bytes, now);
    observations.onAcknowledged(0, bytes);
    return this;
  }

  deliver(bytes: Uint8Array, now: EpochMs): void {
    const report = decodeReport(bytes);
    if (!report.ok) throw new Error(report.error);
    this.auditor.addReport(report.value, now);
  }

  figures(now: EpochMs = LONG_AFTER) {
    const figures = this.auditor.getAccuracy(now);
    if (figures === undefined) throw new Error("no report came");
    const { rule: _, ...totals } = figures;
    return totals;
  }
}

describe("figures of a fixed window", () => {
  it("are (k − 1)(T − 1) over where k − 1 isolates spend silently, and that is the bound", () => {
    const site = new Site(fixed());
    site.saw("a", 10, { at: at(0) });
    for (const silent of ["b", "c", "d"]) site.saw(silent, 3, { at: at(1_000) });
    expect(site.figures()).toEqual({ admitted: 19, over: 9, under: 0, worst: 9, bound: 9 });
  });

  it("are under by what was denied while credit was stranded elsewhere", () => {
    const site = new Site(fixed());
    site.saw("a", 7, { at: at(0) }).saw("b", 5, { at: at(1_000), outcome: "denied" });
    expect(site.figures()).toMatchObject({ admitted: 7, over: 0, under: 3 });
  });

  it("are those of each month of the calendar, however long it is", () => {
    const calendar = { unit: "month", timeZone: "UTC" } as const;
    const on = (day: string): EpochMs => epochMs(Date.parse(`${day}Z`));
    const site = new Site(fixed({ calendar, window: MAX_WINDOW_LENGTH.month }), on("2027-01-15"));
    for (const end of ["2027-02-28T23:59", "2027-03-31T23:59"]) {
      site.saw("a", 10, { at: on(end.replace(/T.*/, "T00:00")) }).saw("b", 2, { at: on(end) });
      site.saw("b", 3, { at: on(end), outcome: "denied" });
    }
    site.saw("a", 10, { at: on("2027-04-01T00:00") });
    expect(site.figures(on("2027-05-02"))).toEqual({ admitted: 34, over: 4, under: 0, worst: 2, bound: 3 });
  });

  it("allow nothing silent of a strict rule, also where the release before says how", () => {
    const rule = fixed();
    const policy = buildPolicy(rule, { lengthMs: rule.window, offsetMs: durationMs(0) });
    const reserve = { sources: 4, each: 3, claimed: 0 };
    for (const said of [
      { ...policy, reserve },
      { ...policy, threshold: 1 },
    ]) {
      const site = new Site(rule);
      site.auditor = new Auditor();
      const first = { source: "first", seq: 1, rule: said, stepMs: durationMs(1_000), windows: [] };
      site.deliver(encodeReport(first), at(-1));
      site.saw("a", 10, { at: at(0) }).saw("b", 1, { at: at(1_000) });
      expect(site.figures()).toMatchObject({ over: 1, bound: 0 });
    }
  });

  it("allow what on_failure admitted", () => {
    const site = new Site(fixed());
    site.saw("a", 10, { at: at(0) }).saw("b", 10, { at: at(0), outcome: "unowned" });
    expect(site.figures()).toEqual({ admitted: 20, over: 10, under: 0, worst: 10, bound: 13 });
  });

  it("name the window that is furthest beyond its bound before one that is further over within its own", () => {
    const site = new Site(fixed());
    site.saw("a", 10, { at: at(0) });
    for (const silent of ["b", "c", "d"]) site.saw(silent, 3, { at: at(0) });
    site.saw("a", 14, { at: at(MINUTE) });
    expect(site.figures()).toMatchObject({ worst: 4, bound: 0 });
  });

  it("count costs whole, the cheap ones of a step first", () => {
    const site = new Site(fixed());
    site.saw("a", 2, { at: at(0), cost: 4 });
    site.saw("b", 1, { at: at(100), cost: 4, outcome: "denied" });
    site.saw("b", 2, { at: at(5_000), outcome: "denied" });
    expect(site.figures()).toMatchObject({ admitted: 8, under: 2 });
  });

  it("allow more where dear requests leave a part of the limit unused", () => {
    const site = new Site(fixed());
    site.saw("b", 1, { at: at(0), cost: 3 });
    // The owner grants all ten, and does not know of the other isolate.
    for (const [second, cost] of [4, 4, 2].entries())
      site.saw("a", 1, { at: at(1_000 + second * 1_000), cost });
    const { over, worst, bound } = site.figures();
    expect([over, worst]).toEqual([4, 4]);
    expect(bound).toBeGreaterThanOrEqual(worst);
  });

  it("go by the time of requests, whatever the order of reports", () => {
    const site = new Site(fixed());
    site.note("b", { at: at(0), cost: 9 });
    site.saw("a", 2, { at: at(5_000), outcome: "denied" });
    site.report("b", at(6_000));
    expect(site.figures()).toMatchObject({ admitted: 9, over: 0, under: 1 });
  });

  it("keep windows of one key apart, and keys", () => {
    const site = new Site(fixed());
    for (const window of [0, 1, 2]) site.saw("a", 12, { at: at(window * MINUTE) });
    site.saw("a", 12, { at: at(0), hi: 77 });
    expect(site.figures()).toEqual({ admitted: 48, over: 8, under: 0, worst: 2, bound: 0 });
  });
});

describe("figures of a sliding window", () => {
  const rule = fixed({ algorithm: "sliding-window" });

  it("know when each unit is back: a window after it was admitted, not before", () => {
    const site = new Site(rule);
    site.saw("a", 10, { at: at(30_000) });
    site.saw("a", 3, { at: at(MINUTE + 20_000) });
    site.saw("a", 10, { at: at(MINUTE + 40_000) });
    // All ten are back for the last ones, but for the three that were let in too early.
    expect(site.figures()).toEqual({ admitted: 23, over: 3, under: 0, worst: 3, bound: 0 });
  });

  it("are under where the limiter did not give back what was free again", () => {
    const site = new Site(rule);
    site.saw("a", 10, { at: at(0) });
    site.saw("a", 5, { at: at(1.5 * MINUTE), outcome: "denied" });
    expect(site.figures()).toMatchObject({ over: 0, under: 5 });
  });

  it("hold nothing against who was let in or denied within the step in which the units came back", () => {
    for (const outcome of ["admitted", "denied"] as const) {
      const site = new Site(rule);
      site.saw("a", 10, { at: at(500) });
      site.saw("a", 10, { at: at(MINUTE + 600), outcome });
      expect(site.figures()).toMatchObject({ over: 0, under: 0 });
    }
  });

  it("are neither over nor under where a client is let in just after an edge instead of before it", () => {
    const site = new Site(rule);
    site.saw("a", 10, { at: at(MINUTE - 3_000) });
    // The limiter noticed two seconds late that they were back.
    site.saw("a", 1, { at: at(2 * MINUTE - 2_000), outcome: "denied" });
    site.saw("a", 10, { at: at(2 * MINUTE + 1_000) });
    expect(site.figures()).toMatchObject({ admitted: 20, over: 0, under: 1 });
  });

  it("allow what others may have admitted silently in the window before, and no more", () => {
    const site = new Site(rule);
    for (const silent of ["b", "c"]) site.saw(silent, 3, { at: at(50_000) });
    // Its owner knows of nobody else.
    site.saw("a", 10, { at: at(MINUTE + 10_000) });
    expect(site.figures()).toEqual({ admitted: 16, over: 6, under: 0, worst: 6, bound: 6 });
  });

  it("leave a window out that follows one in which something is missing", () => {
    const site = new Site(rule);
    site.saw("a", 10, { at: at(0), isOverridden: true });
    // It is over and judged before the client comes back.
    site.figures(at(MINUTE + 50_000));
    for (const window of [1, 2, 3]) site.saw("a", 12, { at: at(window * MINUTE + 59_000) });
    expect(site.figures()).toMatchObject({ admitted: 24 });
  });
});

describe("figures of a token bucket", () => {
  it("know the burst and what flows in", () => {
    // Ten a minute: a step of a second brings less than one.
    const site = new Site(fixed({ algorithm: "token-bucket", burst: 20 }));
    site.saw("a", 20, { at: at(0) });
    site.saw("a", 8, { at: at(30_000) });
    expect(site.figures()).toMatchObject({ admitted: 28, over: 3, under: 0 });
  });
});

describe("a penalty", () => {
  it("is no denial too many: the exact count has it, too", () => {
    const rule = fixed({ blockFor: durationMs(2 * MINUTE) });
    const site = new Site(rule);
    site.saw("a", 10, { at: at(0) }).saw("a", 1, { at: at(1_000), outcome: "denied" });
    site.saw("a", 5, { at: at(MINUTE), outcome: "denied" });
    expect(site.figures()).toMatchObject({ admitted: 10, under: 0 });
  });
});

describe("what is not whole is left out", () => {
  it("a window that was under way when the first report came", () => {
    const site = new Site(fixed(), at(1_000));
    site.saw("a", 15, { at: at(2_000) }).saw("a", 12, { at: at(MINUTE) });
    expect(site.figures()).toMatchObject({ admitted: 12, over: 2 });
  });

  it("a window that is not over, and one whose reports may still be under way", () => {
    const site = new Site(fixed());
    site.saw("a", 15, { at: at(0) });
    expect(site.figures(epochMs(T0 + MINUTE + AUDIT_WAIT - 1))).toMatchObject({ admitted: 0 });
    expect(site.figures(epochMs(T0 + MINUTE + AUDIT_WAIT))).toMatchObject({ admitted: 15, over: 5 });
  });

  it("a window of which a report comes when it has been judged, or replayed", () => {
    const site = new Site(fixed({ window: durationMs(10 * MINUTE) }));
    site.saw("a", 15, { at: at(0) });
    const late = site.isolate("b");
    site.note("b", { at: at(1_000) });
    const bytes = late.takeReport(0, at(1_000)) as Uint8Array;
    site.deliver(bytes, at(3 * MINUTE));
    expect(site.figures()).toMatchObject({ admitted: 0 });
  });

  it("everything up to the time until which an isolate has lost something", () => {
    const site = new Site(fixed());
    site.saw("a", 15, { at: at(0) });
    site.note("b", { at: at(1_000), hi: 5 });
    const isolate = site.isolate("b");
    isolate.takeReport(0, at(2_000));
    // It was never acknowledged; what comes after it says so.
    const lost = epochMs(at(2_000) + OBSERVED_TTL);
    site.report("b", lost);
    site.saw("a", 12, { at: at(MINUTE) });
    expect(site.figures()).toMatchObject({ admitted: 12, over: 2 });
  });

  it("a key's window that has more rows than an isolate keeps, and no other", () => {
    const site = new Site(fixed({ window: durationMs(60 * MINUTE) }));
    site.note("a", { at: at(0), hi: 9 });
    for (let row = 0; row <= OBSERVED_ROWS_MAX; row += 1) site.note("a", { at: at(0), cost: row + 1 });
    site.report("a", at(1_000));
    expect(site.figures(at(3 * 60 * MINUTE))).toMatchObject({ admitted: 1, over: 0 });
  });

  it("everything seen when an isolate has more windows than it keeps", () => {
    const site = new Site(fixed());
    for (let key = 0; key <= OBSERVED_WINDOWS_MAX; key += 1) site.note("a", { at: at(0), hi: key });
    site.report("a", at(1_000));
    site.saw("a", 11, { at: at(MINUTE) });
    expect(site.figures()).toMatchObject({ admitted: 11, over: 1 });
  });

  it("keys beyond those that the auditor keeps, until others are over", () => {
    const site = new Site(fixed());
    for (let key = 0; key < AUDIT_KEYS_MAX + 50; key += 1) site.saw(`a${key % 8}`, 1, { at: at(0), hi: key });
    expect(site.auditor.state?.keys.size).toBe(AUDIT_KEYS_MAX);
    site.saw("a", 1, { at: at(3 * MINUTE), hi: -1 });
    site.saw("a", 11, { at: at(4 * MINUTE), hi: -2 });
    expect(site.figures().over).toBe(1);
  });

  it("a key that is left out for want of room, until a window of it begins with room", () => {
    const site = new Site(fixed());
    for (let key = 0; key < AUDIT_KEYS_MAX; key += 1) site.saw(`a${key % 8}`, 1, { at: at(0), hi: key });
    site.saw("a", 10, { at: at(MINUTE), hi: -1 });
    // The others are over, and it comes again in the same window.
    site.saw("b", 1, { at: at(MINUTE + 50_000), outcome: "denied", hi: -2 });
    site.saw("a", 5, { at: at(MINUTE + 51_000), hi: -1 });
    site.saw("a", 11, { at: at(2 * MINUTE), hi: -1 });
    expect(site.figures()).toMatchObject({ admitted: AUDIT_KEYS_MAX + 11, over: 1 });
  });

  it("keys beyond those that are kept, only until nothing of those acts any more", () => {
    const site = new Site(fixed({ algorithm: "sliding-window" }));
    for (let key = 0; key < AUDIT_KEYS_MAX; key += 1) site.saw(`a${key % 8}`, 1, { at: at(0), hi: key });
    site.figures(at(MINUTE + AUDIT_WAIT));
    // Nothing is to be replayed any more, and the keys still stand for what they were admitted.
    expect(site.auditor.state?.keys.size).toBe(AUDIT_KEYS_MAX);
    for (const time of [4 * MINUTE, 8 * MINUTE]) site.saw("a", 12, { at: at(time), hi: -1 });
    expect(site.figures()).toMatchObject({ admitted: AUDIT_KEYS_MAX + 12 });
  });
});

describe("a report", () => {
  it("that was lost leaves to the next one what it had to say of what is missing", () => {
    const site = new Site(fixed());
    for (let key = 0; key <= OBSERVED_WINDOWS_MAX; key += 1) site.note("a", { at: at(0), hi: key });
    const isolate = site.isolate("a");
    isolate.takeReport(0, at(1_000));
    const next = isolate.takeReport(0, epochMs(at(1_000) + OBSERVED_TTL)) as Uint8Array;
    expect(decodeReport(next)).toMatchObject({ value: { seq: 2, lostUntil: at(MINUTE) } });
  });

  it("makes room in the isolate", () => {
    const site = new Site(fixed());
    for (const time of [0, MINUTE, 2 * MINUTE]) {
      for (let row = 0; row < OBSERVED_ROWS_MAX; row += 1) site.note("a", { at: at(time), cost: row + 1 });
      const bytes = site.isolate("a").takeReport(0, at(time)) as Uint8Array;
      const windows = [{ complete: true, rows: expect.objectContaining({ length: OBSERVED_ROWS_MAX }) }];
      expect(decodeReport(bytes)).toMatchObject({ value: { windows } });
      site.isolate("a").onAcknowledged(0, bytes);
    }
  });

  it("counts once, however often it comes", () => {
    const site = new Site(fixed());
    site.note("a", { at: at(0) });
    const bytes = site.isolate("a").takeReport(0, at(0)) as Uint8Array;
    for (let copy = 0; copy < 3; copy += 1) site.deliver(bytes, at(copy));
    expect(site.figures()).toMatchObject({ admitted: 1 });
  });

  it("is the same bytes until it is acknowledged, and what comes meanwhile goes in the next", () => {
    const site = new Site(fixed());
    const isolate = site.isolate("a");
    site.note("a", { at: at(0) });
    const first = isolate.takeReport(0, at(0));
    site.note("a", { at: at(1) });
    expect(isolate.takeReport(0, at(1))).toBe(first);
    isolate.onAcknowledged(0, first as Uint8Array);
    const second = isolate.takeReport(0, at(2)) as Uint8Array;
    expect(decodeReport(second)).toMatchObject({ value: { seq: 2, windows: [{ rows: [[0, 1, 1, 0, 0]] }] } });
    isolate.onAcknowledged(0, second);
    expect([isolate.takeReport(0, at(3)), isolate.getDueRules(at(3))]).toEqual([undefined, []]);
  });
});

describe("what clients wanted", () => {
  it("is the most within one window of the last day, denied or not, and also after a restart", () => {
    const site = new Site(fixed({ algorithm: "sliding-window" }));
    // Ten are let in, twelve are denied, and half a window later come four more.
    site.saw("a", 10, { at: at(0) }).saw("a", 12, { at: at(100), outcome: "denied" });
    site.saw("a", 4, { at: at(MINUTE / 2) }).saw("a", 3, { at: at(5 * MINUTE) });
    site.figures(at(10 * MINUTE));
    site.auditor = new Auditor(decodeAudit(encodeAudit(site.auditor.state ?? fail())));
    expect(site.auditor.getDemand(at(10 * MINUTE))).toEqual({ share: 0.01, clients: 2, peaks: [26, 1] });
    // What is older than a day is over, but not what came after it.
    expect(site.auditor.getDemand(epochMs(at(4 * MINUTE) + DEMAND_RETENTION))?.peaks).toEqual([3]);
    expect(site.auditor.getDemand(epochMs(at(20 * MINUTE) + DEMAND_RETENTION))?.peaks).toEqual([]);
  });

  it("is known of fewer clients where there are too many, and says of how many", () => {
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

describe("an auditor that starts again from what it stored", () => {
  it("knows all that it did", () => {
    const site = new Site(fixed({ algorithm: "sliding-window", blockFor: durationMs(MINUTE) }));
    const stored = () => {
      const state = site.auditor.state ?? fail();
      expect(decodeAudit(encodeAudit(state))).toEqual(state);
      return [...state.keys.values()].at(-1) ?? fail();
    };
    // More moments than it remembers one by one, a penalty, and an admission by on_failure.
    for (let second = 0; second < 50; second += 1) site.saw("a", 1, { at: at(second * 1_000) });
    site
      .saw("b", 2, { at: at(50_000), outcome: "denied" })
      .saw("b", 1, { at: at(51_000), outcome: "unowned" });
    site.figures(at(MINUTE + AUDIT_WAIT));
    const { actual, previous } = stored();
    expect(actual.slots.some(({ spanMs }) => spanMs !== undefined)).toBe(true);
    expect(actual.penaltyUntil).toBeGreaterThan(0);
    expect([previous?.sources.size, previous?.unowned]).toEqual([2, 1]);
    // Of two windows that are under way one was replayed, and one waits.
    for (const ms of [0, 50_000]) site.saw("a", 1, { at: at(MINUTE + AUDIT_WAIT + ms), cost: 3 });
    expect([...stored().windows.values()]).toMatchObject([
      { admitted: 3, rows: [] },
      { admitted: 0, rows: [[35, 3, 1, 0, 0]] },
    ]);
  });

  it("has lost nothing, in the middle of a window as at its end", () => {
    const site = new Site(fixed({ algorithm: "sliding-window" }));
    const restart = () => {
      const state = site.auditor.state;
      site.auditor = new Auditor(state && decodeAudit(encodeAudit(state)));
    };
    for (const isolate of ["a", "b"]) {
      site.saw(isolate, 8, { at: at(0) });
      restart();
    }
    site.saw("a", 4, { at: at(MINUTE + 500) });
    restart();
    expect([1, 2, 3].map((seq) => site.auditor.isDuplicate({ source: "a", seq }))).toEqual([
      true,
      true,
      false,
    ]);
    site.figures(at(3 * MINUTE));
    restart();
    // Six over. Half a second into the next window they may just be back.
    expect(site.figures()).toMatchObject({ admitted: 20, over: 6, worst: 6 });
  });

  it("reads what the release before stored, and judges a key again once it knows all that counts", () => {
    const site = new Site(fixed({ algorithm: "sliding-window" }));
    site.saw("a", 12, { at: at(0) }).figures(at(3 * MINUTE));
    const { keys: _, demands: __, sources, ...state } = site.auditor.state ?? fail();
    const meter = { window: T0 / MINUTE + 2, current: 10, previous: 0, fill: 0, fillAt: 0 };
    const windows = [[T0 / MINUTE + 2, { rows: [], admitted: 10, unowned: 0, exact: 10, sources: [1] }]];
    const key = { offsetMs: 0, exact: { meter, penaltyUntil: 0 }, trustedFrom: T0, windows };
    const stored = encode({ ...state, sources: [...sources], keys: [["0123456700000000", key]] });
    site.auditor = new Auditor(decodeAudit(stored));
    expect(site.auditor.state?.keys.size).toBe(1);
    for (const window of [3, 4, 5]) site.saw("a", 11, { at: at(window * MINUTE + 30_000) });
    // What was admitted in the third still counts in the fourth, which therefore is not judged either.
    expect(site.figures()).toMatchObject({ admitted: 12 + 22, over: 2 + 2 });
  });
});

const fail = (): never => {
  throw new Error("no report came");
};

/** What a limiter in one place lets in that knows each request to the millisecond. */
function faultless(rule: Rule): (now: number, cost: number) => boolean {
  const counter = new ExactCounter();
  const grid = { lengthMs: rule.window, offsetMs: durationMs(0) };
  return (now, cost) => counter.admits(at(now), [{ rule: { ...rule, cost }, key: "", grid }]);
}

describe("the exact count", () => {
  const request = fc.record({
    gap: fc.integer({ min: 0, max: 9_000 }),
    cost: fc.integer({ min: 1, max: 3 }),
  });
  const requests = fc.array(request, { minLength: 1, maxLength: 120 });

  it.each(["fixed-window", "sliding-window", "token-bucket"] as const)(
    "finds nothing wrong with a limiter that knows each request: %s",
    (algorithm) => {
      const rule = fixed({ algorithm, limit: 12, burst: 12 });
      fc.assert(
        fc.property(requests, (all) => {
          const site = new Site(rule);
          const admits = faultless(rule);
          let now = 0;
          let admitted = 0;
          for (const { gap, cost } of all) {
            now += gap;
            const isAdmitted = admits(now, cost);
            if (isAdmitted) admitted += cost;
            site.saw("a", 1, { at: at(now), cost, outcome: isAdmitted ? "admitted" : "denied" });
          }
          expect(site.figures(at(now + 60 * MINUTE))).toMatchObject({ admitted, over: 0, under: 0 });
        }),
        { seed: 7 },
      );
    },
  );

  it("remembers a client of many requests roughly, and holds nothing against the limiter for that", () => {
    const rule = fixed({ algorithm: "sliding-window", limit: 300 });
    const site = new Site(rule);
    const admits = faultless(rule);
    let denied = 0;
    // What it is admitted begins in one window and goes on in the next.
    for (let now = 40_000; now < 7 * MINUTE; now += 125) {
      const isAdmitted = admits(now, 1);
      if (!isAdmitted) denied += 1;
      site.note("a", { at: at(now), outcome: isAdmitted ? "admitted" : "denied" });
      if (now % 5_000 === 0) site.report("a", at(now));
    }
    site.report("a", at(7 * MINUTE));
    expect(denied).toBeGreaterThan(500);
    expect(site.figures()).toMatchObject({ admitted: 160 + 6 * 300, over: 0, under: 0 });
  });
});

it("an edit of the limit frees the rows that the auditor held for the old limit", () => {
  const getAllowedAfterEdit = (rowsBefore: number) => {
    const before = new Site(fixed());
    for (let row = 0; row < rowsBefore; row += 1) before.saw("old", 1, { at: at(0) });
    const edited = new Site(fixed({ limit: 20 }));
    edited.auditor = before.auditor;
    edited.saw("new", 1, { at: at(1) }).saw("new", 3, { at: at(10 * MINUTE) });
    return edited.auditor.getAccuracy(LONG_AFTER)?.admitted;
  };
  expect([0, AUDIT_ROWS_MAX].map(getAllowedAfterEdit)).toEqual([3, 3]);
});

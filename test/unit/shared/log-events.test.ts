/** The format and the rate limit of log lines, and the events that an owner logs. */
import { describe, expect, it } from "vitest";
import { EventLog, LOG_BURST, LOG_PER_SECOND, type LogEvent } from "../../../shared/log-events.ts";
import type { CommandAction } from "../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../shared/protocol/messages.ts";
import { epochMs } from "../../../shared/time.ts";
import { ago, B, T0 as OWNER_T0, TestOwner } from "../support/test-owner.ts";

const T0 = epochMs(1_800_000_000_000);
const at = (ms: number) => epochMs(T0 + ms);
const KEY = "0123456789abcdef0123456789abcdef";
const createLog = () => new EventLog((time) => new Date(time).toISOString());
const claim: LogEvent = { event: "claim", rule: "login", pop: "LHR", key: KEY, until: at(60_000) };

describe("a log line", () => {
  it("has the event, the time, the rule, the POP and the key", () => {
    expect(JSON.parse(createLog().formatLine(() => claim, T0) ?? "")).toEqual({
      event: "claim",
      at: "2027-01-15T08:00:00.000Z",
      rule: "login",
      pop: "LHR",
      key: KEY,
      until: "2027-01-15T08:01:00.000Z",
    });
  });
});

describe("a flood of events", () => {
  it("is limited to LOG_BURST lines and then LOG_PER_SECOND, and the next line counts the suppressed ones", () => {
    const log = createLog();
    const write = (now: number) => log.formatLine(() => claim, at(now));
    const burst = Array.from({ length: LOG_BURST + 7 }, () => write(0)).filter((line) => line !== undefined);
    expect(burst.length).toBe(LOG_BURST);
    expect(burst.some((line) => line.includes("suppressed"))).toBe(false);
    const later = Array.from({ length: 50 }, () => write(1_000)).filter((line) => line !== undefined);
    expect(later.map((line) => (JSON.parse(line) as { suppressed?: number }).suppressed)).toEqual([
      7,
      ...Array.from({ length: LOG_PER_SECOND - 1 }, () => undefined),
    ]);
    expect(JSON.parse(write(2_000) ?? "")).toMatchObject({ suppressed: 50 - LOG_PER_SECOND });
  });

  it("does not build the events that are suppressed", () => {
    const log = createLog();
    let built = 0;
    for (let line = 0; line < 1_000; line += 1) {
      log.formatLine(() => {
        built += 1;
        return claim;
      }, T0);
    }
    expect(built).toBe(LOG_BURST);
  });
});

describe("an owner", () => {
  const MINUTE = 60_000;
  /** Sends a lease request, and returns the events that the owner logs. */
  const listLogEvents = (owner: TestOwner, fields: Partial<LeaseRequest>, ms = 0) => {
    const result = owner.receive(fields, ms);
    if (result === "stale") {
      throw new Error(result);
    }
    return result.changes.map(({ event, pop, until }) => [event, pop, until === 0 ? 0 : until - OWNER_T0]);
  };

  it("logs a claim, a block and a release once each, with the POP whose request caused it", () => {
    const owner = new TestOwner({ limit: 3, grace: 1 });
    expect(listLogEvents(owner, { want: [1] })).toEqual([["claim", "LHR", 2 * MINUTE]]);
    const usage = { spent: 1, credit: 1, recent: [ago(0, 1)] };
    expect(listLogEvents(owner, { seq: 2, ...usage, want: [1, 1] })).toEqual([]);
    const cdg = { source: B, pop: "CDG", want: [1] };
    expect(listLogEvents(owner, cdg)).toEqual([["block", "CDG", MINUTE]]);
    expect(listLogEvents(owner, { ...cdg, seq: 2 })).toEqual([]);
    // LHR returns unused quota, which ends the block.
    expect(listLogEvents(owner, { seq: 3, ...usage })).toEqual([["release", "LHR", 0]]);
    // An extended claim is announced, but not logged.
    const extended = owner.receive({ seq: 4, ...usage }, MINUTE);
    expect(extended).toMatchObject({ announcement: { claimedMs: 2 * MINUTE }, changes: [] });
  });

  it("does not log a block again when it is extended", () => {
    const owner = new TestOwner({ algorithm: "sliding-window", limit: 2, grace: 1 });
    owner.receive({ want: [1] });
    expect(listLogEvents(owner, { source: B, want: [1, 1] }, 1_000)).toEqual([["block", "LHR", MINUTE]]);
    // The first isolate reports one more request late.
    const usage = { seq: 2, spent: 2, credit: 2, recent: [ago(1_500, 1), ago(2_000, 1)] };
    const later = owner.receive({ ...usage, want: [1] }, 2_000);
    expect(later).toMatchObject({ announcement: { fullMs: MINUTE - 1_500 }, changes: [] });
  });

  it("logs a manual ban and its release without a POP", () => {
    const owner = new TestOwner({ limit: 3 });
    const command = (action: CommandAction) =>
      owner.command(action).changes.map(({ event, pop }) => [event, pop]);
    expect(command({ kind: "unblock" })).toEqual([]);
    expect(command({ kind: "block", until: epochMs(OWNER_T0 + 5_000) })).toEqual([["block", undefined]]);
    expect(command({ kind: "unblock" })).toEqual([["release", undefined]]);
  });
});

/** For each check: a history at the edge of the guarantee, and one just beyond it. */
import { describe, expect, it } from "vitest";
import { checkHistory } from "../../../../cli/probe/checker.ts";
import type { Ban, Call, ClientHistory, Disruption, Guarantee } from "../../../../cli/probe/history.ts";

const EXACT: Guarantee = { limit: 4, windowMs: 60_000, localAllowance: 0, leasesMax: 0, onFailure: "local" };

const allowed = (sentAt: number, fields: Partial<Call> = {}): Call => ({
  isolate: "a",
  sentAt,
  receivedAt: sentAt + 10,
  outcome: "allowed",
  source: "owner",
  ...fields,
});
const rejected = (sentAt: number, retryAfter = 1): Call =>
  allowed(sentAt, { outcome: "rejected", retryAfter });
const unknown = (sentAt: number): Call => ({
  isolate: "a",
  sentAt,
  receivedAt: sentAt + 1_000,
  outcome: "unknown",
  error: "timeout",
});
/** Allowed calls, 20 ms apart. */
const series = (length: number, from = 0, fields: Partial<Call> = {}): Call[] =>
  Array.from({ length }, (_, index) => allowed(from + 20 * index, fields));

interface Setting extends Partial<Guarantee>, Partial<Pick<ClientHistory, "bans" | "recordedUsage">> {
  readonly disruptions?: readonly Disruption[];
}

/** Returns the names of the violated checks. */
function check(calls: readonly Call[], setting: Setting = {}): string[] {
  const { bans = [], recordedUsage, disruptions = [], ...guarantee } = setting;
  const client = { name: "client", guarantee: { ...EXACT, ...guarantee }, calls, bans };
  const clients = [recordedUsage === undefined ? client : { ...client, recordedUsage }];
  return checkHistory({ clients, disruptions }).map((violation) => violation.check);
}

it("accepts an empty history", () => {
  expect(check([], { recordedUsage: 0 })).toEqual([]);
});

describe("overshoot", () => {
  it("is not allowed under an exact rule", () => {
    expect(check(series(4))).toEqual([]);
    expect(check(series(5))).toEqual(["overshoot"]);
  });

  it("is one local allowance for each isolate after the first", () => {
    const spread = (length: number): Call[] => [...series(4), ...series(length, 100, { isolate: "b" })];
    expect(check(spread(2), { localAllowance: 2 })).toEqual([]);
    expect(check(spread(3), { localAllowance: 2 })).toEqual(["overshoot"]);
    expect(check(series(5), { localAllowance: 2 })).toEqual(["overshoot"]);
  });

  it("counts only the calls that certainly fall into one window", () => {
    expect(check([...series(4), allowed(30_000, { receivedAt: 60_000 })])).toEqual([]);
    expect(check([...series(4), allowed(30_000)])).toEqual(["overshoot"]);
  });

  it("counts the whole history in a fixed window", () => {
    expect(check([...series(4), allowed(600_000)])).toEqual([]);
    expect(check([...series(4), allowed(600_000)], { windowMs: Infinity })).toEqual(["overshoot"]);
  });
});

describe("an outage", () => {
  const fallbacks = (length: number, isolate = "a"): Call[] =>
    series(length, 1_000, { source: "fallback", isolate });

  it("lets each isolate allow the limit", () => {
    expect(check([...series(4), ...fallbacks(4), ...fallbacks(4, "b")])).toEqual([]);
    expect(check(fallbacks(5))).toEqual(["outage"]);
  });

  it("allows nothing if the rule fails closed, and everything if it fails open", () => {
    expect(
      check([allowed(0, { outcome: "unavailable", source: "fallback" })], { onFailure: "closed" }),
    ).toEqual([]);
    expect(check(fallbacks(1), { onFailure: "closed" })).toEqual(["outage"]);
    expect(check(fallbacks(50), { onFailure: "open" })).toEqual([]);
  });
});

describe("a rejection", () => {
  it("needs the whole limit to be in use", () => {
    expect(check([...series(4), rejected(1_000)])).toEqual([]);
    expect(check([...series(3), rejected(1_000)])).toEqual(["false-rejection"]);
  });

  it("is not justified by requests that have expired", () => {
    expect(check([...series(4), rejected(60_000)])).toEqual([]);
    expect(check([...series(4), rejected(70_000)])).toEqual(["false-rejection"]);
  });

  it("is justified by a parallel request, but not by a later one", () => {
    expect(check([...series(3), rejected(1_000), allowed(1_005)])).toEqual([]);
    expect(check([...series(3), rejected(1_000), allowed(1_020)])).toEqual(["false-rejection"]);
  });

  it("is justified by a request without a response", () => {
    expect(check([...series(3), unknown(100), rejected(2_000)])).toEqual([]);
    expect(check([...series(2), unknown(100), rejected(2_000)])).toEqual(["false-rejection"]);
  });

  it("is justified by lost leases only after a disruption", () => {
    const disrupt = (at: number): Setting => ({ leasesMax: 1, disruptions: [{ at, description: "kill" }] });
    expect(check([...series(3), rejected(1_000)], disrupt(500))).toEqual([]);
    expect(check([...series(2), rejected(1_000)], disrupt(500))).toEqual(["false-rejection"]);
    expect(check([...series(3), rejected(1_000)], disrupt(5_000))).toEqual(["false-rejection"]);
  });
});

describe("Retry-After", () => {
  it("is at most the time until quota returns, rounded up", () => {
    expect(check([...series(4), rejected(1_000, 60)])).toEqual([]);
    expect(check([...series(4), rejected(1_000, 70)])).toEqual(["retry-too-late"]);
  });

  it("is long enough for the retry to be allowed", () => {
    const first = [...series(4), rejected(1_000, 10)];
    expect(check([...first, rejected(10_900)])).toEqual([]);
    expect(check([...first, rejected(11_010)])).toEqual(["retry-too-early"]);
  });

  it("can be too short if several isolates have a local allowance", () => {
    const calls = [...series(4, 0, { isolate: "b" }), rejected(1_000, 10), rejected(11_010)];
    expect(check(calls, { localAllowance: 2 })).toEqual([]);
  });
});

describe("a ban", () => {
  const ban: Ban = { sentAt: 0, receivedAt: 100, seconds: 30, isConfirmed: true };

  it("applies from a second after its confirmation until its end", () => {
    expect(check([allowed(1_099), rejected(2_000, 28), allowed(30_000)], { bans: [ban] })).toEqual([]);
    expect(check([allowed(10_000)], { bans: [ban] })).toEqual(["ban"]);
  });

  it("leaves each isolate its local allowance", () => {
    expect(check(series(2, 10_000), { bans: [ban], localAllowance: 2 })).toEqual([]);
    expect(check(series(3, 10_000), { bans: [ban], localAllowance: 2 })).toEqual(["ban"]);
  });

  it("justifies no rejection after its end", () => {
    expect(check([rejected(30_100)], { bans: [ban] })).toEqual([]);
    expect(check([rejected(40_000)], { bans: [ban] })).toEqual(["false-rejection"]);
  });

  it("may or may not apply if its command failed", () => {
    expect(check([allowed(10_000), rejected(40_000)], { bans: [{ ...ban, isConfirmed: false }] })).toEqual(
      [],
    );
  });
});

describe("the recorded usage", () => {
  it("equals the allowed requests", () => {
    const calls = [...series(4), rejected(1_000)];
    expect([3, 4, 5].map((recordedUsage) => check(calls, { recordedUsage }))).toEqual([
      ["usage"],
      [],
      ["usage"],
    ]);
  });

  it("may include a request without a response", () => {
    const calls = [...series(2), unknown(100)];
    expect([2, 3, 4].map((recordedUsage) => check(calls, { recordedUsage }))).toEqual([[], [], ["usage"]]);
  });

  it("may lack the last requests of an isolate that ended", () => {
    const calls = [allowed(0), allowed(49_000), allowed(49_000, { isolate: "b" })];
    const disruptions = [{ at: 50_000, description: "kill", endedIsolate: "a" }];
    expect(check(calls, { recordedUsage: 2, disruptions })).toEqual([]);
    expect(check(calls, { recordedUsage: 1, disruptions })).toEqual(["usage"]);
  });
});

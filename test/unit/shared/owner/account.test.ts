/** One client's account: what its owner replies, stores and announces for each sequence of lease requests. */
import { describe, expect, it } from "vitest";
import { getAccountExpiry } from "../../../../shared/owner/leases/lease-requests.ts";
import { CLOCK_SKEW_MAX, windowAt } from "../../../../shared/time.ts";
import { buildLeaseRequest } from "../../support/lease-request-fixtures.ts";
import { A, ago, at, B, C, MINUTE, T0, TestOwner } from "../../support/test-owner.ts";

describe("an owner", () => {
  it("opens an account above the highest epoch that the isolate has seen, and stores it before replying", () => {
    expect(new TestOwner().receive({ epochSeen: 7, want: [1] })).toMatchObject({
      stored: true,
      reply: { epoch: 8, credit: 1 },
    });
  });

  it("restores its counter from its row, and stores a higher epoch before its first reply", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    owner.restart();
    const report = { spent: 1, credit: 1, recent: [ago(0, 1)] };
    expect(owner.receive({ seq: 2, ...report })).toMatchObject({
      stored: true,
      reply: { epoch: 2, credit: 1, remaining: 9 },
    });
    expect(owner.receive({ seq: 3, ...report })).toMatchObject({ stored: false, reply: { remaining: 9 } });
  });

  it("reports itself stale if it has already written its row and a lease request carries a higher epoch", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    expect(owner.receive({ source: B, epochSeen: 2 })).toBe("stale");
  });

  it("adopts a higher epoch just after loading, because another restart would load the same low epoch", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    expect(owner.restart().receive({ source: B, epochSeen: 40 })).toMatchObject({
      stored: true,
      reply: { epoch: 41 },
    });
  });

  it("gives a repeated lease request the same grant and counts it once, also after a restart", () => {
    const owner = new TestOwner();
    const first = owner.getReply({ want: [1, 2] });
    expect(first).toMatchObject({ credit: 3, remaining: 10 });
    for (const instance of [owner, owner.restart()]) {
      expect(instance.getReply({ want: [1, 2] })).toMatchObject({ credit: 3, remaining: 10 });
      expect(instance.inspect()).toMatchObject({ count: 3 });
    }
  });

  it("repeats a grant even if the quota has been used up in the meantime", () => {
    const owner = new TestOwner({ limit: 3 });
    owner.getReply({ want: [1] });
    owner.getReply({ source: B, spent: 3, credit: 3, recent: [ago(0, 3)] });
    expect(owner.getReply({ want: [1] })).toMatchObject({ credit: 1, retryMs: [] });
    expect(owner.inspect()).toMatchObject({ count: 4 });
  });

  it("ignores a lease request that is older than the isolate's latest one", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    owner.getReply({ seq: 3, spent: 2, credit: 2, recent: [ago(0, 2)] });
    const late = { seq: 2, spent: 9, credit: 9, recent: [ago(0, 9)] };
    expect(owner.receive(late)).toMatchObject({ stored: false, reply: { kind: "replaced" } });
    // It also ignores one that arrives a window late, when the isolate has returned everything.
    expect(owner.receive(late, MINUTE)).toMatchObject({ reply: { kind: "replaced" } });
    expect(owner.getReply({ source: B }, MINUTE)).toMatchObject({ remaining: 10 });
  });

  it("counts reported usage in the window in which it was spent, however late the report arrives", () => {
    const owner = new TestOwner();
    // All but the last two were spent before this window began.
    const report = { source: B, spent: 9, credit: 9, recent: [ago(999, 2), ago(1_001, 3), ago(MINUTE, 4)] };
    expect(owner.getReply({ ...report, want: [8] }, MINUTE + 1_000)).toMatchObject({
      credit: 17,
      retryMs: [],
    });
    expect(owner.inspect(MINUTE + 1_000)).toMatchObject({ count: 10 });
  });

  it("writes a readable row if an isolate reports ungranted usage without its times", () => {
    const owner = new TestOwner();
    owner.getReply({});
    owner.getReply({ seq: 2, spent: 3, credit: 3, recent: [ago(0, 1)] }, 10);
    expect(owner.restart().inspect(10)).toMatchObject({ count: 1, epoch: 2 });
  });

  it("ignores usage from two windows ago, and rejects no request because of it", () => {
    const owner = new TestOwner();
    const report = { source: B, spent: 9, credit: 9, recent: [ago(2 * MINUTE, 9)] };
    expect(owner.getReply({ ...report, want: [10] }, 2 * MINUTE)).toMatchObject({ credit: 19, retryMs: [] });
  });

  it("repeats a grant from the previous window, but without a lease for the current one", () => {
    const owner = new TestOwner({ lease: 0.5 });
    const last = { spent: 1, credit: 1, recent: [ago(0, 1)], want: [1], refill: true };
    const grant = owner.getReply(last, MINUTE - 1);
    expect(grant).toMatchObject({ creditMs: 1 });
    expect(grant.credit).toBeGreaterThan(2);
    // The grant still pays for the waiting request, but none of it can be used later.
    expect(owner.getReply(last, MINUTE)).toMatchObject({ credit: grant.credit, creditMs: 0 });
    // Any part of the grant that is spent counts in this window.
    expect(owner.getReply({ source: B, want: [10] }, MINUTE)).toMatchObject({ credit: 0 });
  });

  it("announces the claim, the exhausted limit and the freed quota once each", () => {
    const owner = new TestOwner({ limit: 1, grace: 1 });
    const overLimit = { claimedMs: 2 * MINUTE, fullMs: MINUTE };
    expect(owner.getAnnouncement({ want: [1] })).toMatchObject({ ...overLimit, version: 1, undenied: true });
    const denied = owner.getAnnouncement({ source: B, want: [1] });
    expect(denied).toMatchObject({ ...overLimit, version: 2 });
    expect(denied).not.toHaveProperty("undenied");
    expect(owner.getAnnouncement({ source: C, want: [1] })).toBeUndefined();
    const lifted = owner.getAnnouncement({ seq: 2 });
    expect(lifted).toMatchObject({ version: 4, claimedMs: 2 * MINUTE });
    expect(lifted).not.toHaveProperty("fullMs");
    expect(owner.getAnnouncement({ seq: 3 }, MINUTE - 1)).toBeUndefined();
    // The claim would end with the next window.
    expect(owner.getAnnouncement({ seq: 4 }, MINUTE)).toMatchObject({ version: 6, claimedMs: 2 * MINUTE });
  });

  it("reports a client as over the limit only at 0 remaining, not after rejecting a cost that is too large", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [8] });
    const denied = owner.getReply({ source: B, want: [3] });
    expect(denied).toMatchObject({ credit: 0, retryMs: [MINUTE], remaining: 2, resetMs: MINUTE });
    expect(denied).not.toHaveProperty("fullMs");
    expect(owner.getReply({ source: C, want: [2] })).toMatchObject({ credit: 2, fullMs: MINUTE });
  });

  it("grants a banned client nothing although quota remains, and returns the ban's remaining time", () => {
    const owner = new TestOwner();
    const report = { spent: 1, credit: 1, recent: [ago(0, 1)], want: [1] };
    owner.getReply({ want: [1] });
    owner.command({ kind: "block", until: at(5_000) });
    expect(owner.getReply({ seq: 2, ...report }, 4_999)).toMatchObject({
      credit: 1,
      retryMs: [1],
      barredMs: 1,
    });
    expect(owner.getReply({ seq: 3, ...report }, 5_000)).toMatchObject({ credit: 2, retryMs: [] });
  });
});

describe("an account", () => {
  /** Isolates take two windows to forget its epoch, and clocks differ. */
  const forgotten = 2 * MINUTE + 2 * CLOCK_SKEW_MAX;

  it("is kept until no isolate remembers it, and until its ban has ended", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    // The claim lasts two windows.
    expect(getAccountExpiry(owner.account, T0)).toBe(at(2 * MINUTE + forgotten));
    owner.command({ kind: "block", until: at(9.5 * MINUTE) });
    expect(getAccountExpiry(owner.account, T0)).toBe(at(9.5 * MINUTE + forgotten));
  });

  it("is kept until its token bucket has refilled, because a new account starts with a full bucket", () => {
    const bucket = { algorithm: "token-bucket", limit: 1, burst: 10 } as const;
    const report = new TestOwner(bucket);
    report.getReply({ spent: 10, credit: 10, recent: [ago(0, 10)] });
    expect(getAccountExpiry(report.account, T0)).toBe(at(10 * MINUTE + forgotten));
    // The isolate never reports this grant, so it may have spent it just before its expiry.
    const unreported = new TestOwner(bucket);
    unreported.getReply({ want: [10] });
    expect(unreported.alarmAt).toBe(at(11 * MINUTE + forgotten));
    const name = `${unreported.rule.version}.${buildLeaseRequest().key}`;
    const sweep = (minutes: number) =>
      unreported.accounts.sweep([[name, unreported.row]], at(minutes * MINUTE)).expired;
    expect([sweep(5), sweep(14)]).toEqual([[], [name]]);
  });

  it("is not changed by inspections", () => {
    const [inspected, untouched] = [new TestOwner(), new TestOwner()];
    for (const owner of [inspected, untouched]) {
      owner.getReply({ spent: 1, credit: 1, recent: [ago(0, 1)] });
    }
    for (const windows of [0, 1, 3]) {
      expect(inspected.inspect(windows * MINUTE)).toMatchObject({
        window: windowAt(inspected.rule.grid, T0) + windows,
        count: windows === 0 ? 1 : 0,
      });
    }
    expect(inspected.account).toEqual(untouched.account);
  });

  it("shows its key's label and the counter of the current window when it is inspected", () => {
    const owner = new TestOwner();
    owner.getReply({ source: A, label: "ip=203.0.113.9", spent: 4, credit: 4, recent: [ago(0, 4)] });
    const window = windowAt(owner.rule.grid, T0);
    const status = {
      rule: "login",
      key: "ip=203.0.113.9",
      epoch: 1,
      limit: 10,
      claimedBy: "LHR",
      sources: 1,
      lent: 0,
      busy: false,
      blockedUntil: null,
      bannedUntil: null,
      override: null,
      claimed: true,
    };
    const first = { window, count: 4, resetAt: at(MINUTE) };
    expect(owner.inspect()).toEqual({ ...status, ...first });
    expect(owner.inspect(MINUTE)).toEqual({ ...status, window: window + 1, count: 0, resetAt: at(MINUTE) });
    // A restarted owner still knows that the client is claimed, and by which POP.
    expect(owner.restart().inspect()).toEqual({ ...status, ...first, epoch: 2 });
  });
});

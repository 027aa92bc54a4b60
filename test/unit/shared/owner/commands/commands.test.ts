/** Operator commands on a client's account: reset, block, unblock, override and peek. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { FOREVER } from "../../../../../shared/forever.ts";
import { Feed } from "../../../../../shared/hub/feed.ts";
import { BlockState } from "../../../../../shared/isolate/bans/blocks.ts";
import { LocalLimits } from "../../../../../shared/isolate/clients/local-limits.ts";
import { getBannedUntil } from "../../../../../shared/owner/account.ts";
import { getAccountExpiry } from "../../../../../shared/owner/leases/lease-requests.ts";
import { retainAnnouncement } from "../../../../../shared/protocol/announcements.ts";
import type { CommandAction } from "../../../../../shared/protocol/commands.ts";
import { ENTRY_DURATION_MAX } from "../../../../../shared/protocol/list-entries.ts";
import type { Announcement } from "../../../../../shared/protocol/messages.ts";
import type { RulePolicy } from "../../../../../shared/protocol/policy.ts";
import { AUTO_LEASE_FRACTION } from "../../../../../shared/rules/policy.ts";
import { CLOCK_SKEW_MAX, durationMs, windowAt } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { buildLeaseRequest, createCall } from "../../../support/lease-request-fixtures.ts";
import { ruleWith } from "../../../support/manual-world.ts";
import { A, ago, at, B, C, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

const { key: KEY } = buildLeaseRequest();

/** The status of a claimed client without usage. */
const STATUS = {
  rule: "login",
  key: KEY,
  epoch: 1,
  count: 0,
  limit: 4,
  claimed: true,
  claimedBy: "LHR",
  lent: 0,
  busy: false,
  sources: 1,
  blockedUntil: null,
  bannedUntil: null,
  override: null,
};

/** Returns an owner with a limit of 4. One isolate has reported 3, and was granted 1 of the 2 that it requested. */
function createExhaustedOwner(rule: ConstructorParameters<typeof TestOwner>[0] = {}): TestOwner {
  const owner = new TestOwner({ limit: 4, lease: 0.5, ...rule });
  owner.getReply({ spent: 3, credit: 3, recent: [ago(0, 3)], want: [1, 1] });
  return owner;
}

describe("reset", () => {
  it("clears the counter, and announces that with a higher version", () => {
    const owner = createExhaustedOwner();
    expect(owner.inspect()).toMatchObject({ count: 4, blockedUntil: at(MINUTE) });
    const { announcement: earlier } = owner.command({ kind: "unban" });
    const { reply, stored, announcement } = owner.command({ kind: "reset" });
    expect(stored).toBe(true);
    const window = windowAt(owner.rule.grid, T0);
    expect(reply).toEqual({ result: { ...STATUS, window, resetAt: T0, found: true } });
    expect(announcement).toEqual({
      quota: { limit: 4, capacity: 4 },
      key: KEY,
      ruleVersion: owner.rule.version,
      claimedBy: "LHR",
      epoch: 1,
      version: 1 + (earlier?.version ?? 0),
      // The claim stays.
      claimedMs: 2 * MINUTE,
      recall: [],
      released: true,
    });
  });

  it("keeps a manual ban, and does not announce the client as released", () => {
    const owner = createExhaustedOwner();
    owner.command({ kind: "block", until: at(5_000) });
    const { reply, announcement } = owner.command({ kind: "reset" });
    expect(reply).toMatchObject({ result: { count: 0, bannedUntil: at(5_000), found: true } });
    expect(announcement).toMatchObject({ barredMs: 5_000, manual: { blocks: { until: at(5_000) } } });
    expect(announcement).not.toHaveProperty("released");
  });

  it("forgives unreported usage from before the reset, and charges only later usage", () => {
    const owner = createExhaustedOwner();
    owner.command({ kind: "reset" }, 1_000);
    // The fourth unit was granted before the reset. The fifth and sixth were allowed locally, one before and
    // one after it.
    const report = { seq: 2, spent: 6, credit: 6, recent: [ago(500, 1), ago(1_001, 1), ago(1_400, 4)] };
    expect(owner.getReply({ ...report, want: [1] }, 2_000)).toMatchObject({ credit: 7, remaining: 3 });
    const last = {
      ...report,
      seq: 3,
      spent: 9,
      credit: 9,
      recent: [ago(0, 2), ago(100, 1), ...report.recent],
    };
    expect(owner.getReply(last, 2_100)).toMatchObject({ remaining: 0 });
    expect(owner.inspect(2_100)).toMatchObject({ count: 4 });
  });

  it("is stored, so a restarted owner does not charge earlier usage either", () => {
    const owner = createExhaustedOwner();
    owner.command({ kind: "reset" });
    owner.restart();
    const report = { seq: 2, spent: 4, credit: 4, recent: [ago(1, 4)] };
    expect(owner.getReply({ ...report, want: [1] }, 1)).toMatchObject({ epoch: 2, credit: 5, remaining: 4 });
    owner.getReply({ source: B, want: [1, 1] }, 1);
    expect(owner.restart().getReply({ ...report, seq: 3 }, 1)).toMatchObject({
      epoch: 3,
      credit: 4,
      remaining: 2,
    });
  });

  it("does not free quota again when an unused grant from before the reset is returned", () => {
    const owner = createExhaustedOwner();
    owner.command({ kind: "reset" });
    expect(owner.getReply({ source: B, want: [1, 1] })).toMatchObject({ credit: 2, remaining: 4 });
    const report = { spent: 3, credit: 3, recent: [ago(1, 3)] };
    expect(owner.getReply({ seq: 2, ...report }, 1)).toMatchObject({ credit: 3, remaining: 2 });
    // The isolate spends the earlier grant after the reset, so it counts.
    const after = { seq: 3, spent: 4, credit: 4, recent: [ago(0, 1), ago(2, 3)] };
    expect(owner.getReply(after, 2)).toMatchObject({ remaining: 1 });
  });

  it("clears a whole sliding window, including usage that is reported late", () => {
    const owner = new TestOwner({ algorithm: "sliding-window", limit: 4 });
    owner.getReply({ spent: 4, credit: 4, recent: [ago(0, 4)] });
    expect(owner.inspect(MINUTE - 1)).toMatchObject({ count: 4 });
    owner.command({ kind: "reset" }, MINUTE - 1);
    expect(owner.inspect(MINUTE - 1)).toMatchObject({ count: 0 });
    // Only one of these five was spent after the reset. The other isolate reports for the first time.
    const report = { spent: 5, credit: 5, recent: [ago(0, 1), ago(MINUTE, 4)] };
    owner.getReply({ seq: 2, ...report }, MINUTE);
    owner.getReply({ source: B, spent: 2, credit: 2, recent: [ago(10, 2)] }, MINUTE);
    expect(owner.inspect(MINUTE)).toMatchObject({ count: 1 });
  });

  it("refills a token bucket", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 4, burst: 6 });
    owner.getReply({ want: [5] });
    owner.command({ kind: "reset" });
    const report = { seq: 2, spent: 5, credit: 5, recent: [ago(1, 5)] };
    expect(owner.getReply({ ...report, want: [6] }, 1)).toMatchObject({ credit: 11, retryMs: [] });
    expect(owner.inspect(1)).toMatchObject({ count: 6 });
  });

  it("unblocks an isolate that missed its announcement with the next reply", () => {
    const owner = createExhaustedOwner();
    const blocks = new BlockState(new LocalLimits(ruleWith({ limit: 4 })));
    const { announcement: ban } = owner.command({ kind: "block", until: at(50_000) });
    if (ban !== undefined) {
      blocks.applyNotice(ban, T0, true, T0);
    }
    expect(blocks.getBlockedUntil(T0)).toBe(at(MINUTE));
    owner.command({ kind: "unblock" });
    blocks.applyNotice(
      owner.getReply({ seq: 2, spent: 3, credit: 3, recent: [ago(1, 3)] }, 1),
      T0,
      true,
      at(1),
    );
    expect(blocks.getBlockedUntil(at(1))).toBe(0);
  });
});

describe("a reset with forget", () => {
  const FORGET = { kind: "reset", forget: true } as const;

  it("keeps only the key's hash and erases the label, ban and override, also after a restart", () => {
    const owner = createExhaustedOwner();
    owner.command({ kind: "override", limit: 6, until: at(90_000) }, 0, "ip=203.0.113.9");
    owner.command({ kind: "block", until: at(90_000) });
    expect(owner.inspect()).toMatchObject({ key: "ip=203.0.113.9", override: { limit: 6 } });
    const { reply, announcement } = owner.command(FORGET);
    const left = { key: KEY, count: 0, limit: 4, blockedUntil: null, override: null };
    expect(reply).toMatchObject({ result: { ...left, found: true } });
    expect(announcement).not.toHaveProperty("label");
    expect(owner.restart().inspect()).toMatchObject(left);
  });

  it("creates no account for an unknown client", () => {
    const owner = new TestOwner({ limit: 4 });
    expect(owner.command(FORGET)).toMatchObject({ stored: false, reply: { result: { found: false } } });
  });
});

describe("block and unblock", () => {
  it("a hub accepts an unblock after an inspection, even if the owner has restarted in between", () => {
    const owner = new TestOwner();
    const feed = new Feed("feed");
    const publish = (announcement: Announcement | undefined, ms: number): boolean =>
      feed.publish(retainAnnouncement(announcement as Announcement, at(ms)), at(ms));
    expect(publish(owner.command({ kind: "block", until: FOREVER }).announcement, 0)).toBe(true);
    const survey = owner.restart().accounts.buildSurvey({ rule: owner.rule, key: KEY }, at(20_000));
    expect(publish(survey, 20_000)).toBe(true);
    expect(publish(owner.restart().command({ kind: "unblock" }, 40_000).announcement, 40_000)).toBe(true);
  });

  it("bans an unknown client: it creates and stores the account, and announces the ban without a claim", () => {
    const owner = new TestOwner({ limit: 4 });
    const action = { kind: "block", until: at(90_000) } as const;
    const { reply, rows, alarmAt, announcements } = owner.accounts.executeCommand(
      { rule: owner.rule, key: KEY, action, call: createCall(T0) },
      T0,
    );
    const window = windowAt(owner.rule.grid, T0);
    expect(reply).toEqual({
      result: {
        ...STATUS,
        window,
        claimed: false,
        claimedBy: "",
        sources: 0,
        resetAt: at(90_000),
        blockedUntil: at(90_000),
        bannedUntil: at(90_000),
      },
    });
    expect([...rows.keys()]).toEqual([`${owner.rule.version}.${KEY}`]);
    // Two windows after the ban ends, no isolate remembers the account's epoch.
    expect(alarmAt).toBe(at(90_000 + 2 * MINUTE + 2 * CLOCK_SKEW_MAX));
    const expected = {
      epoch: 1,
      version: 1,
      issuedAt: at(0),
      quota: { limit: 4, capacity: 4 },
      barredMs: 90_000,
      byHand: true,
      manual: { rule: "login", blocks: { until: at(90_000) } },
      claimedMs: 0,
      recall: [],
      usedAfterBan: 0,
    };
    expect(announcements).toEqual([{ key: KEY, ruleVersion: owner.rule.version, ...expected }]);
    owner.row = rows.values().next().value;
    expect(owner.restart().getReply({ want: [1] })).toMatchObject({ epoch: 1, credit: 0, barredMs: 90_000 });
    expect(owner.account).toMatchObject({ claimedBy: "LHR" });
  });

  it("replaces an automatic ban with a longer or shorter one, which rejections do not extend", () => {
    const owner = createExhaustedOwner({ blockForMs: durationMs(20_000) });
    expect(getBannedUntil(owner.account)).toBe(at(20_000));
    // The client is over its limit for longer than it is banned.
    expect(owner.result({ kind: "block", until: at(50_000) }).blockedUntil).toBe(at(MINUTE));
    expect(owner.command({ kind: "block", until: at(10_000) }).announcement).toMatchObject({
      barredMs: 10_000,
    });
    const report = { seq: 2, spent: 4, credit: 4, recent: [ago(5_000, 4)] };
    expect(owner.getReply({ ...report, want: [1] }, 5_000)).toMatchObject({ credit: 4, barredMs: 5_000 });
    expect(getBannedUntil(owner.account)).toBe(at(10_000));
  });

  it("keeps a longer ban if asked to, and confirms that with a write, which fails in a replaced instance", () => {
    const owner = new TestOwner({ limit: 4 });
    owner.command({ kind: "block", until: at(90_000) });
    const outcome = owner.command({ kind: "block", until: at(10_000), keepsLonger: true });
    expect(outcome).toMatchObject({ stored: true, announcement: undefined });
    expect(getBannedUntil(owner.account)).toBe(at(90_000));
  });

  it("unblock lifts the ban and resets the counter", () => {
    const owner = createExhaustedOwner();
    owner.command({ kind: "block", until: at(90_000) });
    const { reply, stored, announcement } = owner.command({ kind: "unblock" });
    expect([stored, reply]).toMatchObject([true, { result: { count: 0, blockedUntil: null, found: true } }]);
    expect(announcement).toMatchObject({ released: true });
    expect(announcement).not.toHaveProperty("barredMs");
    expect(announcement).not.toHaveProperty("fullMs");
    expect(owner.command({ kind: "unblock" }).reply).toMatchObject({ result: { found: false } });
  });

  it("a ban directly after an unblock is not announced as released", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    expect(owner.command({ kind: "unblock" }).announcement).toHaveProperty("released");
    expect(owner.command({ kind: "block", until: at(1) }).announcement).not.toHaveProperty("released");
  });

  it("a ban survives a restart", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    owner.command({ kind: "block", until: at(5_000) });
    const report = { seq: 2, spent: 1, credit: 1, recent: [ago(0, 1)] };
    expect(owner.restart().getReply({ ...report, want: [1] }, 4_999)).toMatchObject({
      credit: 1,
      barredMs: 1,
    });
  });
});

describe("override", () => {
  it("replaces the limit, is included in replies, and suspends the local allowance while it lasts", () => {
    const owner = createExhaustedOwner();
    const { reply, announcement } = owner.command({ kind: "override", limit: 6, until: at(90_000) });
    const status = { limit: 6, count: 4, blockedUntil: null, override: { limit: 6, until: at(90_000) } };
    expect(reply).toMatchObject({ result: status });
    // The client is no longer over its limit.
    expect(announcement).toMatchObject({ askFirstMs: 90_000, released: true });
    expect(announcement).not.toHaveProperty("fullMs");
    const report = { seq: 2, spent: 4, credit: 4, recent: [ago(0, 4)] };
    expect(owner.getReply({ ...report, want: [1, 1, 1] })).toMatchObject({
      credit: 6,
      limit: 6,
      fullMs: MINUTE,
      askFirstMs: 90_000,
    });
  });

  it("rejects a client that has used more than the override, but only until the override ends", () => {
    const owner = new TestOwner({ limit: 4, lease: 0.5 });
    owner.getReply({ want: [3] });
    expect(owner.command({ kind: "override", limit: 2, until: at(9_000) }).announcement).not.toHaveProperty(
      "released",
    );
    const report = { spent: 3, credit: 3 };
    expect(owner.getReply({ seq: 2, ...report, recent: [ago(0, 3)], want: [1] })).toMatchObject({
      credit: 3,
      remaining: 0,
      limit: 2,
      retryMs: [9_000],
      fullMs: 9_000,
      askFirstMs: 9_000,
    });
    const later = { seq: 3, ...report, recent: [ago(9_000, 3)], want: [1] };
    const reply = owner.getReply(later, 9_000);
    expect(reply).toMatchObject({ credit: 4, retryMs: [] });
    expect(reply).not.toHaveProperty("limit");
    expect(reply).not.toHaveProperty("askFirstMs");
  });

  it("is removed by a limit of null, which restores the local allowance and changes nothing without an override", () => {
    const owner = new TestOwner({ limit: 4, lease: 0.5 });
    owner.getReply({ want: [1] });
    const before = structuredClone(owner.account);
    // The write shows that this instance of the owner has not been replaced.
    const onlyStored = { stored: true, announcement: undefined };
    expect(owner.command({ kind: "override", limit: null })).toMatchObject(onlyStored);
    expect(structuredClone(owner.account)).toEqual({
      ...before,
      executed: [[expect.any(String), T0, false]],
    });
    const overridden = owner.command({ kind: "override", limit: 9, until: at(600_000) });
    expect(overridden.announcement).toMatchObject({ askFirstMs: 600_000 });
    const { reply, stored, announcement } = owner.command({ kind: "override", limit: null });
    expect([stored, reply]).toMatchObject([true, { result: { limit: 4, count: 1, override: null } }]);
    expect(announcement?.version).toBeGreaterThan(overridden.announcement?.version ?? 0);
    expect(announcement).not.toHaveProperty("askFirstMs");
  });

  it("survives a restart, and keeps the row until it ends", () => {
    const owner = new TestOwner({ limit: 4 });
    owner.getReply({ want: [1] });
    owner.command({ kind: "override", limit: 9, until: at(10 * MINUTE) });
    expect(getAccountExpiry(owner.account, T0)).toBe(at(12 * MINUTE + 2 * CLOCK_SKEW_MAX));
    const report = { seq: 2, spent: 1, credit: 1 };
    expect(owner.restart().getReply(report, 5 * MINUTE)).toMatchObject({
      limit: 9,
      remaining: 9,
      askFirstMs: 5 * MINUTE,
    });
    expect(owner.inspect(10 * MINUTE)).toMatchObject({ limit: 4, override: null });
  });

  it("replaces a token bucket's burst and refill rate while it lasts", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 60, burst: 60 });
    owner.getReply({ spent: 60, credit: 60, recent: [ago(0, 60)] });
    // The bucket is half full. It now holds 6 and refills 6 per minute. Debt beyond one window is ignored
    // while the override lasts.
    owner.command({ kind: "override", limit: 6, until: at(50_000) }, 30_000);
    const status = (seconds: number) => owner.inspect(seconds * 1_000);
    expect(status(30)).toMatchObject({ limit: 6, count: 12 });
    expect(status(40)).toMatchObject({ count: 11 });
    expect(status(49.999)).toMatchObject({ count: 11 });
    // 60 were spent. The first 30 s refilled 30, and the next 20 s refilled 2. Now each second refills 1.
    expect(status(50)).toMatchObject({ limit: 60, count: 28 });
    expect(status(55)).toMatchObject({ count: 23 });
    const report = { seq: 2, spent: 60, credit: 60 };
    expect(owner.getReply({ ...report, want: [38] }, 56_000)).toMatchObject({ credit: 98, retryMs: [] });
    expect(owner.inspect(56_000)).toMatchObject({ count: 60 });
  });

  it("does not change a token bucket's earlier refills, also for late reports and after a restart", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 60, burst: 60 });
    owner.getReply({ spent: 1, credit: 1, recent: [ago(0, 1)] });
    owner.command({ kind: "override", limit: 6, until: at(600_000) }, 30_000);
    // 32 were spent 31 s ago. 30 tokens and a fraction have been refilled since.
    owner.getReply({ source: B, spent: 32, credit: 32, recent: [ago(31_000, 32)] }, 31_000);
    expect(owner.inspect(31_000)).toMatchObject({ limit: 6, count: 3 });
    expect(owner.restart().inspect(31_000)).toMatchObject({ limit: 6, count: 3 });
    // A higher limit refills faster only from its start.
    owner.command({ kind: "override", limit: 600, until: at(600_000) }, 41_000);
    expect(owner.inspect(41_000)).toMatchObject({ limit: 600, count: 2 });
    expect(owner.inspect(41_200)).toMatchObject({ count: 0 });
  });

  it("keeps a token bucket's counter correct after more overrides than the account remembers", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 60, burst: 60 });
    owner.getReply({ spent: 12, credit: 12, recent: [ago(0, 12)] });
    for (let second = 0; second < 30; second += 1) {
      owner.command({ kind: "override", limit: 6, until: at(600_000) }, 1_000 * second);
    }
    // 30 s at 6 per minute refilled 3. After that, each second refills 1.
    owner.command({ kind: "override", limit: null }, 30_000);
    expect([owner.inspect(30_000), owner.inspect(32_000)]).toMatchObject([{ count: 9 }, { count: 7 }]);
  });

  it("caps a token bucket's debt only while it lasts, including usage in that time", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 60, burst: 60 });
    owner.getReply({ spent: 40, credit: 40, recent: [ago(0, 40)] });
    owner.command({ kind: "override", limit: 6, until: at(20_000) });
    owner.getReply({ source: B, spent: 20, credit: 20, recent: [ago(0, 20)] }, 10_000);
    expect(owner.inspect(10_000)).toMatchObject({ limit: 6, count: 12 });
    expect(owner.inspect(20_000)).toMatchObject({ limit: 60, count: 58 });
  });
});

describe("a command", () => {
  it("sets the label of a client that the owner knew only by its hash, and does not replace it", () => {
    const owner = new TestOwner();
    owner.getReply({ want: [1] });
    const block = (label: string) => {
      const action = { kind: "block", until: at(5_000) } as const;
      return owner.accounts.executeCommand(
        { rule: owner.rule, key: KEY, label, action, call: createCall(T0) },
        T0,
      ).announcements[0]?.label;
    };
    expect([block("ip=203.0.113.9"), block("another")]).toEqual(["ip=203.0.113.9", "ip=203.0.113.9"]);
    expect(owner.inspect().key).toBe("ip=203.0.113.9");
  });

  it("peek returns the status without changing an account or creating one", () => {
    const owner = new TestOwner({ limit: 4 });
    owner.getReply({ want: [1] });
    const before = structuredClone(owner.account);
    const { reply, stored, announcement } = owner.command({ kind: "peek" }, 2 * MINUTE);
    expect([reply, stored, announcement]).toMatchObject([{ result: { count: 0 } }, false, undefined]);
    expect(structuredClone(owner.account)).toEqual(before);
    const { accounts, rule } = new TestOwner({ limit: 4 });
    for (const action of [{ kind: "peek" }, { kind: "override", limit: null }] as const) {
      const { reply, rows, alarmAt, announcements } = accounts.executeCommand(
        { rule, key: KEY, action, call: createCall(T0) },
        T0,
      );
      expect(reply).toMatchObject({ result: { epoch: 0, count: 0, limit: 4, sources: 0, claimed: false } });
      expect([rows.size, alarmAt, announcements, accounts.size]).toEqual([0, undefined, [], 0]);
    }
  });

  it("peek returns when a cost fits under a token bucket whose burst exceeds its limit", () => {
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 6, burst: 30 });
    const peek = (cost: number, ms = 0) => owner.result({ kind: "peek", cost }, ms);
    expect(peek(30)).toMatchObject({ epoch: 0, limit: 6, remaining: 30, retryAt: null });
    expect(peek(31)).toMatchObject({ retryAt: at(MINUTE) });
    owner.getReply({ spent: 20, credit: 20, recent: [ago(0, 20)] });
    expect(peek(10)).toMatchObject({ count: 20, remaining: 10, retryAt: null });
    expect(peek(11)).toMatchObject({ retryAt: at(10_000) });
    expect(peek(11, 10_000)).toMatchObject({ remaining: 11, retryAt: null });
    owner.command({ kind: "block", until: at(15_000) }, 10_000);
    expect(peek(1, 10_000)).toMatchObject({ remaining: 0, retryAt: at(15_000) });
    expect(owner.result({ kind: "peek" }, 10_000)).not.toHaveProperty("retryAt");
  });

  it("peek predicts the owner's reply to the next request, for any cost", async () => {
    const step = fc.record({
      source: fc.constantFrom(A, B),
      pauseMs: fc.constantFrom(0, 50, 1_000, 20_000),
      local: fc.nat(3),
      want: fc.array(fc.integer({ min: 1, max: 5 }), { maxLength: 3 }),
      by: fc.constantFrom<"request" | "refill" | "override" | "block">(
        "request",
        "request",
        "refill",
        "override",
        "block",
      ),
    });
    const rule = fc.record({
      algorithm: fc.constantFrom<RulePolicy["algorithm"]>("fixed-window", "sliding-window", "token-bucket"),
      limit: fc.integer({ min: 1, max: 10 }),
      burst: fc.integer({ min: 1, max: 15 }),
      blockForMs: fc.constantFrom(undefined, durationMs(30_000)),
      lease: fc.constantFrom(0.3, AUTO_LEASE_FRACTION),
    });
    await fc.assert(
      fc.property(
        rule,
        fc.array(step, { maxLength: 8 }),
        fc.integer({ min: 1, max: 16 }),
        ({ blockForMs, ...rule }, steps, cost) => {
          const owner = new TestOwner({ ...rule, ...(blockForMs !== undefined && { blockForMs }) });
          const report = new Map<string, { seq: number; spent: number }>();
          let ms = 0;
          for (const { source, pauseMs, local, want, by } of steps) {
            ms += pauseMs;
            const until = at(ms + 10_000);
            if (by === "override") {
              owner.command({ kind: by, limit: 1 + cost, until }, ms);
            } else if (by === "block") {
              owner.command({ kind: by, until }, ms);
            } else {
              const { seq, spent } = report.get(source) ?? { seq: 0, spent: 0 };
              const now = spent + local;
              const recent = local > 0 ? [ago(0, local)] : [];
              const expected = {
                source,
                seq: seq + 1,
                spent: now,
                credit: now,
                recent,
                want,
                refill: by === "refill",
              };
              // The isolate spends none of the grant, and returns it with its next lease request.
              owner.receive(expected, ms);
              report.set(source, { seq: seq + 1, spent: now });
            }
          }
          const { retryAt } = owner.result({ kind: "peek", cost }, ms);
          const { credit, retryMs } = owner.getReply({ source: C, want: [cost] }, ms);
          // A delay of 0 means that other isolates hold the quota, or that it is about to be free.
          const [againMs = 0] = retryMs;
          expect(retryAt).toBe(credit === cost || againMs === 0 ? null : at(ms + againMs));
        },
      ),
      { numRuns: cases(1_000) },
    );
  });

  it.each<[string, CommandAction, string]>([
    ["a ban that has already ended", { kind: "block", until: T0 }, "until-passed"],
    ["an override that has already ended", { kind: "override", limit: 1, until: T0 }, "until-passed"],
    [
      "a ban for longer than ten years",
      { kind: "block", until: at(ENTRY_DURATION_MAX + 1_001) },
      "until-too-far",
    ],
    [
      "an override for longer than ten years",
      { kind: "override", limit: 1, until: at(ENTRY_DURATION_MAX + 1_001) },
      "until-too-far",
    ],
    ["a limit above the maximum", { kind: "override", limit: 10 ** 13 + 1, until: at(1) }, "limit-too-large"],
  ])("refuses %s, and changes nothing", (_title, action, error) => {
    const owner = new TestOwner({ limit: 4 });
    owner.getReply({ want: [1] });
    const before = structuredClone(owner.account);
    expect(owner.command(action)).toMatchObject({ reply: { error }, stored: false, announcement: undefined });
    expect(structuredClone(owner.account)).toEqual(before);
    const { accounts, rule } = new TestOwner({ limit: 4 });
    expect(accounts.executeCommand({ rule, key: KEY, action, call: createCall(T0) }, T0)).toEqual({
      rows: new Map(),
      replies: [],
      grantedTickets: [],
      changes: [],
      alarmAt: undefined,
      announcements: [],
      warnings: [],
      reply: { error },
    });
    expect(accounts.size).toBe(0);
  });

  it("keeps the row until shortly after the longest ban and override", () => {
    const grid = { lengthMs: durationMs(30 * 86_400_000), offsetMs: durationMs(0) };
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 4, grid });
    owner.command({ kind: "override", limit: 1, until: at(ENTRY_DURATION_MAX) });
    owner.command({ kind: "block", until: at(ENTRY_DURATION_MAX) });
    owner.getReply({ spent: 99, credit: 99, recent: [ago(0, 99)] });
    expect(getAccountExpiry(owner.account, T0)).toBeGreaterThan(at(ENTRY_DURATION_MAX));
    expect(getAccountExpiry(owner.account, T0)).toBeLessThan(at(ENTRY_DURATION_MAX + 3 * grid.lengthMs));
  });
});

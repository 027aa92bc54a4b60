/** Top-ups, set counts and idempotency keys at the owner, and their effect on isolates. */
import { describe, expect, it } from "vitest";
import { getAccountName } from "../../../../../shared/owner/accounts.ts";
import { encodeRow } from "../../../../../shared/owner/row.ts";
import {
  type Adjustment,
  IDEMPOTENCY_KEYS_MAX,
  IDEMPOTENCY_TTL,
} from "../../../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../../../shared/protocol/messages.ts";
import { getLeaseTtl } from "../../../../../shared/rules/bounds/lease-limits.ts";
import { LIMIT_MAX } from "../../../../../shared/rules/parsing/rule-schema.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { hashIdempotencyKey } from "../../../../../worker/operations/adjustments/idempotency-key.ts";
import { isFull } from "../../../../length.ts";
import { buildLeaseRequest, createCall } from "../../../support/lease-request-fixtures.ts";
import { getOutcome, ManualWorld } from "../../../support/manual-world.ts";
import { ago, at, B, MINUTE, T0, TestOwner } from "../../../support/test-owner.ts";

const DAY = 86_400_000;

const createAction =
  (type: Adjustment["type"]) =>
  (amount: number, key?: string): Adjustment => ({
    kind: "adjust",
    type,
    amount,
    id: key && hashIdempotencyKey(key),
  });
const [topUp, setCount, refund] = [createAction("top-up"), createAction("set-count"), createAction("refund")];

/** A lease request that reports a total, of which `cost` was just spent. */
const report = (spent: number, cost = spent): Partial<LeaseRequest> => ({
  seq: spent,
  spent,
  credit: spent,
  recent: [ago(0, cost)],
});

function createWorld(fields: object = {}, announces = true): ManualWorld {
  const rule = {
    name: "api",
    limit: 100,
    window: "1h",
    algorithm: "fixed-window",
    align: "clock",
    ...fields,
  };
  return new ManualWorld({ nodes: 3, rules: readRules([rule]), announces });
}

describe("a top-up", () => {
  it("adds up within a period, survives a restart, and ends with the period", () => {
    const owner = new TestOwner();
    owner.getReply(report(10));
    expect(owner.result(topUp(5), 1)).toMatchObject({ limit: 15, topUp: 5, remaining: 5 });
    expect(owner.restart().result(topUp(2), 2)).toMatchObject({ limit: 17, topUp: 7, remaining: 7 });
    expect(owner.restart().inspect(MINUTE - 1)).toMatchObject({ limit: 17, count: 10 });
    expect(owner.result({ kind: "peek", cost: 1 }, MINUTE)).toMatchObject({ limit: 10, remaining: 10 });
    expect(owner.result(topUp(1), MINUTE)).toMatchObject({ limit: 11 });
  });

  it("ends at midnight in the rule's time zone", () => {
    const owner = new TestOwner({ calendar: { unit: "month", timeZone: "Europe/Berlin" } });
    const endMs = Date.parse("2023-12-01T00:00:00+01:00") - T0;
    owner.command(topUp(5));
    expect([endMs - 1, endMs].map((ms) => owner.inspect(ms).limit)).toEqual([15, 10]);
  });

  it("adds to a temporary change of the rule, and to the rule's limit once the change has ended", () => {
    const owner = new TestOwner();
    owner.command(topUp(5));
    expect(owner.getReply({ change: { id: 1, until: at(1_000), limit: 2 } }).remaining).toBe(7);
    expect(owner.getReply({ seq: 2 }, 1_000).remaining).toBe(15);
  });

  it("is kept while the limit is 0, but allows nothing", () => {
    const owner = new TestOwner();
    owner.command({ kind: "override", limit: 1, none: true, until: at(1_000) });
    expect(owner.result(topUp(5))).toMatchObject({ remaining: 0, topUp: 5 });
    expect(owner.inspect(1_000).limit).toBe(15);
  });

  it("lifts an automatic ban, but not a manual one", () => {
    const owner = new TestOwner({ blockForMs: durationMs(DAY) });
    expect(owner.getReply({ ...report(10), want: [1] }).barredMs).toBe(DAY);
    expect(owner.result(topUp(5)).blockedUntil).toBeNull();
    owner.command({ kind: "block", until: at(9_000) });
    expect(owner.result(topUp(5)).blockedUntil).toBe(at(9_000));
  });

  it("stays after a reset, and is erased with the client", () => {
    const owner = new TestOwner();
    owner.command(topUp(5, "a"));
    expect(owner.result({ kind: "reset" }).limit).toBe(15);
    expect(owner.result({ kind: "reset", forget: true }).limit).toBe(10);
    expect(owner.restart().account.idempotency).toBeUndefined();
  });

  it("pays a debt, which the next period then does not count again", () => {
    const owner = new TestOwner({ carries: true });
    owner.getReply(report(18));
    expect(owner.result(topUp(5))).toMatchObject({ count: 18, remaining: 0 });
    expect(owner.inspect(MINUTE).count).toBe(3);
  });

  it("does not enlarge the instalments of a debt", () => {
    const owner = new TestOwner({ carries: true });
    owner.command(topUp(90));
    owner.getReply(report(125));
    expect([1, 2, 3, 4].map((periods) => owner.inspect(periods * MINUTE).count)).toEqual([25, 15, 5, 0]);
  });

  it("is exact at the largest numbers, and is refused beyond them", () => {
    const owner = new TestOwner({ limit: LIMIT_MAX });
    owner.command(topUp(LIMIT_MAX - 1));
    expect(owner.command(topUp(2)).reply).toEqual({ error: "top-up-too-large" });
    owner.command(setCount(LIMIT_MAX - 1));
    expect(owner.restart().result(topUp(1))).toMatchObject({
      limit: 2 * LIMIT_MAX,
      remaining: LIMIT_MAX + 1,
    });
    expect(owner.result(topUp(2), MINUTE).topUp).toBe(2);
  });

  it("ends the rejections at every isolate, which then report the raised limit", () => {
    const world = createWorld();
    world.requestAndDeliver(0, { cost: 100 });
    for (const node of [0, 1, 2]) {
      expect(getOutcome(world.requestAndDeliver(node))).toMatch(/denied/);
    }
    world.command(topUp(50));
    world.deliverAll();
    const quotas = [0, 1, 2].map((node) => world.requestAndDeliver(node).decision?.quotas[0]);
    expect(quotas).toMatchObject([49, 48, 47].map((remaining) => ({ limit: 150, remaining })));
    world.pass(3_600_000);
    expect(world.requestAndDeliver(0).decision?.quotas).toMatchObject([{ limit: 100, remaining: 99 }]);
  });

  it("shows at once in an isolate that holds a lease for a claimed client", () => {
    const world = createWorld({ limit: 1_000 });
    for (let sent = 0; sent < 900; sent += 1) {
      world.requestAndDeliver(0);
    }
    world.command(topUp(50));
    world.deliverAll();
    expect(world.request(0).decision).toMatchObject({
      how: "credit",
      quotas: [{ limit: 1_050, remaining: 149 }],
    });
  });

  it("pays for a cost above the rule's limit at an isolate that has missed its announcement", () => {
    const world = createWorld({}, false);
    world.command(topUp(500));
    expect(getOutcome(world.requestAndDeliver(0, { cost: 400 }))).toBe("owner");
  });

  it("counts in the local fallback", () => {
    const world = createWorld({ on_failure: "local" });
    world.command(topUp(50));
    world.deliverAll();
    const request = world.request(0, { cost: 150 });
    world.fail(world.takeMessage("lease-request"));
    expect([getOutcome(request), getOutcome(world.request(0))]).toEqual(["degraded", "denied (degraded)"]);
  });
});

describe("a client without a top-up", () => {
  it("causes one lease request for many costs above its limit", () => {
    const world = createWorld();
    expect(world.requestAndDeliver(0, { cost: 101 }).decision).toMatchObject({
      tooLarge: true,
      how: "owner",
    });
    for (const cost of [101, 102]) {
      expect(getOutcome(world.request(0, { cost }))).toBe("denied (blocked)");
    }
    expect(world.network).toEqual([]);
  });

  it("is not allowed such a cost by a rule that fails open", () => {
    const world = createWorld({ on_failure: "open" });
    const request = world.request(0, { cost: 101 });
    world.fail(world.takeMessage("lease-request"));
    expect(request.decision).toMatchObject({ admitted: false, tooLarge: true });
  });

  it("has nothing about adjustments in its row or its replies", () => {
    const owner = new TestOwner();
    const reply = owner.getReply({ ...report(3), want: [1] });
    expect(JSON.stringify(reply) + Buffer.from(owner.row ?? []).toString("latin1")).not.toMatch(
      /topUp|setCount|idempotency/,
    );
  });
});

describe("a set count", () => {
  it.each(["fixed-window", "sliding-window", "token-bucket"] as const)(
    "replaces earlier usage under a %s, however late it is reported",
    (algorithm) => {
      const owner = new TestOwner({ algorithm });
      owner.getReply(report(9));
      expect(owner.result(setCount(4), 100)).toMatchObject({ count: 4, remaining: 6 });
      owner.restart().getReply({ source: B, spent: 3, credit: 3, recent: [ago(0, 1), ago(50, 2)] }, 101);
      expect(owner.inspect(101).count).toBe(5);
    },
  );

  it("may exceed the limit, and ends with the period", () => {
    const owner = new TestOwner({ carries: true });
    expect(owner.result(setCount(25))).toMatchObject({ count: 25, remaining: 0 });
    expect(owner.inspect(MINUTE).count).toBe(0);
  });

  it("does not count the expired lease of an evicted isolate", () => {
    const owner = new TestOwner({
      limit: 1_000,
      lease: 0.5,
      grid: { lengthMs: durationMs(DAY), offsetMs: durationMs(0) },
    });
    expect(owner.getReply({ want: [1], refill: true }).credit).toBeGreaterThan(1);
    const expiredMs = getLeaseTtl(durationMs(DAY), durationMs(DAY), true) + MINUTE;
    owner.command(setCount(990), expiredMs);
    expect(owner.getReply({ source: B, want: [10] }, expiredMs).credit).toBe(10);
  });

  it("revokes all leases, so that no isolate spends beyond the new count", () => {
    const world = createWorld({ limit: 1_000 });
    for (let sent = 0; sent < 300; sent += 1) {
      world.requestAndDeliver(sent % 3);
    }
    world.pass(1);
    world.command(setCount(999));
    world.deliverAll();
    world.pass(1);
    expect(world.requestAndDeliver(0).decision).toMatchObject({ admitted: true, quotas: [{ remaining: 0 }] });
    for (const node of [0, 1, 2]) {
      expect(getOutcome(world.requestAndDeliver(node))).toMatch(/denied/);
    }
  });

  it("reaches the estimate of an isolate that holds no lease", () => {
    const world = createWorld({ limit: 1_000, threshold: 20 });
    world.requestAndDeliver(0, { cost: 40 });
    world.pass(3_600_000);
    world.requestAndDeliver(0);
    world.pass(1);
    world.command(setCount(200));
    world.deliverAll();
    expect(world.requestAndDeliver(0).decision?.quotas).toMatchObject([{ remaining: 799 }]);
  });
});

describe("quota warnings", () => {
  function createOwner() {
    const { accounts, rule } = new TestOwner({ limit: 100, warnAt: 0.8 });
    const { key } = buildLeaseRequest();
    const list = (effects: ReturnType<typeof accounts.handleLeaseRequests>) =>
      effects === "stale" ? effects : effects.warnings.map(([, { used, limit }]) => `${used} of ${limit}`);
    return {
      adjust: (action: Adjustment) =>
        list(accounts.executeCommand({ rule, key, action, call: createCall(at(0)) }, at(0))),
      spend: (fields: Partial<LeaseRequest>, ms = 1) =>
        list(
          accounts.handleLeaseRequests(
            [{ request: buildLeaseRequest({ rule, ...fields }), call: 1 }],
            at(ms),
          ),
        ),
    };
  }

  it("follow the total that a top-up has raised", () => {
    const { adjust, spend } = createOwner();
    expect(spend(report(90))).toEqual(["90 of 100"]);
    expect(adjust(topUp(5))).toEqual([]);
    expect(adjust(topUp(95))).toEqual([]);
    expect(spend(report(159, 69))).toEqual([]);
    expect(spend(report(160, 1))).toEqual(["160 of 200"]);
  });

  it("are not sent in the period of a count that was set above the warning level", () => {
    const { adjust, spend } = createOwner();
    expect([adjust(setCount(90)), spend(report(1))]).toEqual([[], []]);
    expect(spend(report(81, 80), MINUTE)).toEqual(["80 of 100"]);
  });

  it("are sent if the client's plan turns out to be above the set count", () => {
    const { adjust, spend } = createOwner();
    adjust(setCount(90));
    const rule = new TestOwner({ limit: 1_000, plan: "pro", warnAt: 0.8 }).rule;
    expect(spend({ ...report(710), rule })).toEqual(["800 of 1000"]);
  });
});

describe("an idempotency key", () => {
  const actions = [topUp(5, "a"), setCount(5, "a"), refund(5, "a")];

  it.each(actions)("applies a $type once: after a restart, in the next period and weeks later", (action) => {
    const owner = new TestOwner();
    expect(owner.result(action).duplicate).toBeUndefined();
    for (const [index, ms] of [MINUTE, IDEMPOTENCY_TTL - 1].entries()) {
      const name = getAccountName({ rule: owner.rule, key: buildLeaseRequest().key });
      expect(owner.restart().accounts.sweep([[name, owner.row]], at(ms)).expired).toEqual([]);
      owner.getReply(report(7 * (index + 1), 7), ms);
      expect(owner.result(action, ms)).toMatchObject({ duplicate: true, limit: 10, count: 7 });
    }
  });

  it("is refused with another amount or operation, and nothing changes", () => {
    const owner = new TestOwner();
    owner.command(topUp(5, "a"));
    for (const action of [topUp(6, "a"), refund(5, "a")]) {
      expect(owner.command(action)).toMatchObject({ reply: { error: "key-reused" }, stored: false });
    }
  });

  it("repeats the announcement, which a crash may have lost", () => {
    const owner = new TestOwner();
    owner.command(topUp(5, "a"));
    expect(owner.restart().command(topUp(5, "a")).announcement).toMatchObject({
      topUp: { amount: 5, until: at(MINUTE) },
    });
  });

  it("keeps a late duplicate from restoring the plan that it states", () => {
    const owner = new TestOwner();
    const command = {
      rule: owner.rule,
      key: buildLeaseRequest().key,
      codeLimit: null,
      action: topUp(5, "a"),
    };
    owner.accounts.executeCommand({ ...command, call: createCall(at(0)) }, at(0));
    owner.getReply({ rule: { ...owner.rule, plan: "pro", limit: 100 }, codeLimit: null });
    expect(owner.accounts.executeCommand({ ...command, call: createCall(at(1)) }, at(1)).reply).toMatchObject(
      { result: { limit: 15 } },
    );
    expect(owner.account.policy).toMatchObject({ plan: "pro", limit: 100 });
  });

  it("lasts until the end of a period that is longer than its usual lifetime", () => {
    const owner = new TestOwner({ calendar: { unit: "year", timeZone: "UTC" } });
    const endMs = Date.parse("2024-01-01T00:00:00Z") - T0;
    expect(endMs).toBeGreaterThan(IDEMPOTENCY_TTL + 1);
    owner.command(topUp(5, "a"));
    expect(owner.result(topUp(5, "a"), endMs - 1)).toMatchObject({ duplicate: true, limit: 15 });
  });

  it("expires, and its row is then deleted", () => {
    const owner = new TestOwner();
    owner.command(topUp(5, "a"));
    const name = getAccountName({ rule: owner.rule, key: buildLeaseRequest().key });
    expect(owner.accounts.sweep([[name, owner.row]], at(IDEMPOTENCY_TTL)).expired).toEqual([name]);
  });

  it.runIf(isFull)("is refused beyond the maximum for its operation", () => {
    const owner = new TestOwner();
    for (let index = 0; index < IDEMPOTENCY_KEYS_MAX; index += 1) {
      owner.result(setCount(1, `${index}`));
    }
    expect(owner.command(setCount(1, "one more")).reply).toEqual({ error: "too-many-keys" });
    expect(owner.result(topUp(5, "payment")).limit).toBe(15);
  });

  it.runIf(isFull)("of a refund stays out of the row beyond that maximum, which bounds the row", () => {
    const owner = new TestOwner();
    for (let index = 0; index < IDEMPOTENCY_KEYS_MAX; index += 1) {
      owner.result(refund(LIMIT_MAX, `${index}`));
    }
    // A minute later, the row no longer has the ids of the commands, which only their retries need.
    expect(encodeRow(owner.account, at(MINUTE)).byteLength).toBeLessThan(45_000);
    owner.result(refund(1, "one more"));
    expect(owner.account.idempotency).toHaveLength(IDEMPOTENCY_KEYS_MAX);
    expect(owner.result(refund(LIMIT_MAX, "0")).duplicate).toBe(true);
    expect(owner.result(topUp(5, "payment")).limit).toBe(15);
    owner.result(refund(1, "one more"), IDEMPOTENCY_TTL);
    expect(owner.account.idempotency).toHaveLength(1);
  });
});

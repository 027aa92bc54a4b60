/** Refunds at the owner and at isolates. A refund never exceeds the charged cost. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { type KeyHasher, parseTag } from "../../../../../shared/keys/key.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { cases } from "../../../../length.ts";
import { createCall } from "../../../support/lease-request-fixtures.ts";
import { getOutcome, isAdmitted, ManualWorld } from "../../../support/manual-world.ts";
import { ago, at, MINUTE, TestOwner } from "../../../support/test-owner.ts";

describe("the owner", () => {
  it.each(["sliding-window", "fixed-window", "token-bucket"] as const)(
    "subtracts a refund from the counter under a %s, and returns the remaining quota",
    (algorithm) => {
      const owner = new TestOwner({ algorithm });
      owner.getReply({ spent: 6, credit: 6, recent: [ago(0, 4), ago(100, 2)] }, 100);
      expect(owner.result({ kind: "refund", cost: 5 }, 100)).toMatchObject({ count: 1, remaining: 9 });
      const refund = owner.restart().result({ kind: "refund", cost: 5 }, 100);
      expect(refund).toMatchObject({ count: 0, remaining: 10 });
      expect(owner.getReply({ seq: 2, spent: 6, credit: 6, want: [11, 10] }, 100)).toMatchObject({
        credit: 16,
      });
    },
  );

  it("ignores a refund for an unknown client, and creates no account", () => {
    const owner = new TestOwner();
    const { stored, reply } = owner.command({ kind: "refund", cost: 5 });
    expect([stored, reply]).toMatchObject([false, { result: { count: 0, remaining: 10 } }]);
    expect(owner.accounts.size).toBe(0);
  });

  it("applies a refund to a debt first", () => {
    const owner = new TestOwner({ carries: true, algorithm: "sliding-window" });
    owner.getReply({ spent: 25, credit: 25, recent: [ago(0, 25)] });
    expect(owner.result({ kind: "refund", cost: 15 }, 1)).toMatchObject({ count: 10, remaining: 0 });
    expect(owner.inspect(MINUTE)).toMatchObject({ count: 0 });
  });

  it("announces a refund only if the client had no remaining quota, unless a large cost was rejected", () => {
    const owner = new TestOwner();
    owner.getReply({ spent: 9, credit: 9, recent: [ago(0, 9)] });
    expect(owner.command({ kind: "refund", cost: 1 }).announcement).toBeUndefined();
    owner.getReply({ seq: 2, spent: 11, credit: 11, recent: [ago(0, 2)] });
    expect(owner.command({ kind: "refund", cost: 1 }).announcement).toMatchObject({ released: true });
    owner.command({ kind: "block", until: at(9_000) });
    expect(owner.result({ kind: "refund", cost: 1 })).toMatchObject({
      remaining: 0,
      blockedUntil: at(9_000),
    });
  });

  it("announces a refund under a lower limit, which ends a rejection under a higher limit", () => {
    const owner = new TestOwner();
    expect(owner.getReply({ spent: 10, credit: 10, recent: [ago(0, 10)], want: [1] }).fullMs).toBe(MINUTE);
    const rule = { ...owner.rule, limit: 5 };
    const command = { rule, key: owner.account.key, action: { kind: "refund", cost: 2 } } as const;
    const { announcements } = owner.accounts.executeCommand({ ...command, call: createCall(at(0)) }, at(0));
    expect(announcements).toMatchObject([{ quota: { limit: 5 } }]);
  });

  it("asks isolates for reports first if the refund exceeds the known usage", () => {
    const owner = new TestOwner({ threshold: 4 });
    const { rule, accounts } = owner;
    const needsSurvey = (cost: number): boolean =>
      accounts.needsSurvey(
        { rule, key: owner.account.key, action: { kind: "refund", cost }, call: createCall(at(0)) },
        at(0),
      );
    owner.getReply({ spent: 3, credit: 3, recent: [ago(0, 3)] });
    expect([3, 4].map(needsSurvey)).toEqual([false, true]);
  });

  it("refunds a client's first request in a long window, which the isolate never reports", () => {
    const owner = new TestOwner({ grid: { lengthMs: durationMs(60 * MINUTE), offsetMs: durationMs(0) } });
    expect(owner.getReply({ want: [3], grants: [] })).toMatchObject({ credit: 3 });
    expect(owner.result({ kind: "refund", cost: 3 }, 2_000)).toMatchObject({ count: 0, remaining: 10 });
    expect(owner.getReply({ source: "b.1", want: [10] }, 2_000)).toMatchObject({ credit: 10 });
  });

  it("returns only the refunded tokens while a grant that is never reported can still be used", () => {
    const second = { lengthMs: durationMs(1_000), offsetMs: durationMs(0) };
    const owner = new TestOwner({ algorithm: "token-bucket", limit: 100, grid: second });
    owner.getReply({ spent: 90, credit: 90, recent: [ago(0, 90)] });
    expect(owner.getReply({ source: "b.1", want: [10], grants: [] })).toMatchObject({ credit: 10 });
    expect(owner.result({ kind: "refund", cost: 1 })).toMatchObject({ count: 99, remaining: 1 });
    expect(owner.restart().getReply({ source: "c.1", want: [50, 1] })).toMatchObject({ credit: 1 });
  });

  it("always counts exactly the charges minus the refunds", async () => {
    const step = fc.record({ cost: fc.integer({ min: 1, max: 6 }), isRefund: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
        const owner = new TestOwner({ algorithm: "sliding-window", limit: 12 });
        owner.getReply({});
        let [count, spent] = [0, 0];
        steps.forEach(({ cost, isRefund }, index) => {
          const ms = 1_000 * index;
          count = Math.max(0, count + (isRefund ? -cost : cost));
          if (isRefund) {
            owner.command({ kind: "refund", cost }, ms);
          } else {
            spent += cost;
            owner.getReply({ seq: index + 2, spent, credit: spent, recent: [ago(0, cost)] }, ms);
          }
          expect(owner.inspect(ms)).toMatchObject({ count });
        });
      }),
      { numRuns: cases(200) },
    );
  });
});

describe("an isolate", () => {
  const createWorld = () =>
    new ManualWorld({ rules: readRules([{ name: "a", limit: 20, window: "1m", threshold: 9 }]) });
  /** Refunds a cost locally. Returns the remaining quota, or undefined if the isolate cannot refund it. */
  const refund = (world: ManualWorld, cost: number): number | undefined => {
    const { clients } = world.node(0);
    const { hi, lo } = parseTag((clients.hashers[0] as KeyHasher).hash("ip=c"));
    return clients.refund(0, hi, lo, cost, world.now)?.remaining;
  };

  it("refunds unreported usage locally, and never more than that", () => {
    const world = createWorld();
    expect(refund(world, 1)).toBeUndefined();
    for (const cost of [3, 2, 1]) {
      world.request(0, { cost });
      world.tick(1_000);
    }
    expect([7, 4, 3, 2, 1].map((cost) => refund(world, cost))).toEqual([
      undefined,
      18,
      undefined,
      20,
      undefined,
    ]);
    expect(getOutcome(world.request(0, { cost: 8 }))).toBe("credit");
    expect(world.network).toEqual([]);
  });

  it("refunds no expired usage, and keeps the rest until its latest request expires", () => {
    const world = createWorld();
    world.request(0, { cost: 4 });
    world.tick(30_000);
    world.request(0, { cost: 3 });
    world.tick(31_000);
    expect(refund(world, 4)).toBeUndefined();
    expect(refund(world, 1)).toBe(18);
    world.tick(28_000);
    expect(refund(world, 2)).toBe(20);
  });

  it("leaves the refund to the owner once the client is claimed", () => {
    const world = createWorld();
    const isAllowed = (cost = 1): boolean | undefined => {
      const request = world.requestAndDeliver(0, { cost });
      return isAdmitted(request);
    };
    expect([isAllowed(20), isAllowed()]).toEqual([true, false]);
    expect(refund(world, 1)).toBeUndefined();
    // The isolate has reported by now, as it would after a survey.
    world.pass(5_000);
    world.command({ kind: "refund", cost: 2 });
    world.deliverAll();
    expect([isAllowed(), isAllowed(), isAllowed()]).toEqual([true, true, false]);
  });

  it("allows exactly the limit plus the refunds, together with its owner and another isolate", async () => {
    const step = fc.record({
      cost: fc.integer({ min: 1, max: 5 }),
      node: fc.nat(1),
      isRefund: fc.boolean(),
      ms: fc.integer({ min: 4_000, max: 25_000 }),
    });
    const exact = { name: "a", limit: 9, window: "1m", threshold: 1, lease: 0 };
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
        const world = new ManualWorld({ nodes: 2, rules: readRules([exact]) });
        let spent: { at: number; cost: number }[] = [];
        for (const { cost, node, isRefund, ms } of steps) {
          spent = spent.filter(({ at: then }) => then + MINUTE > world.now);
          const count = spent.reduce((sum, each) => sum + each.cost, 0);
          if (isRefund) {
            world.command({ kind: "refund", cost });
            let left = cost;
            // A refund removes the newest usage first.
            for (const each of spent.toReversed()) {
              const refund = Math.min(left, each.cost);
              each.cost -= refund;
              left -= refund;
            }
          } else {
            const request = world.requestAndDeliver(node, { cost });
            expect(isAdmitted(request)).toBe(count + cost <= 9);
            if (count + cost <= 9) {
              spent.push({ at: world.now, cost });
            }
          }
          world.pass(ms);
        }
      }),
      { numRuns: cases(200) },
    );
  });
});

/**
 * Unclaimed clients have only an entry in the client table, and take a fast path. Other clients also have a
 * full record. Both paths must produce the same decisions and quotas under every rule.
 */

import * as fc from "fast-check";
import { expect, it } from "vitest";
import { buildAuditEvent } from "../../../../plugins/accuracy/logic/audit-event.ts";
import type { Decision, Quota } from "../../../../shared/isolate/decision.ts";
import { type Meter, RequestDecider } from "../../../../shared/isolate/request-decider.ts";
import { getTagAt, listClientStates } from "../../../../shared/isolate/view.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { RuleSet } from "../../../../shared/rules/rule-set.ts";
import { durationMs } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { createRules, ManualWorld, type Request, ruleWith } from "../../support/manual-world.ts";
import { MINUTE, T0 } from "../../support/test-owner.ts";

const ruleShape: fc.Arbitrary<Partial<Rule>> = fc
  .record({
    limit: fc.integer({ min: 1, max: 9 }),
    threshold: fc.integer({ min: 1, max: 5 }),
    grace: fc.constantFrom(0, 0, 1),
    lease: fc.constantFrom(0, "auto" as const, 0.5),
    algorithm: fc.constantFrom("sliding-window" as const, "fixed-window" as const, "token-bucket" as const),
    window: fc.constantFrom(1_000, 1_300, MINUTE).map(durationMs),
    cost: fc.constantFrom(1, 1, 2),
    mode: fc.constantFrom("enforce" as const, "enforce" as const, "shadow" as const),
    onFailure: fc.constantFrom("closed" as const, "local" as const, "open" as const),
    blockFor: fc.constantFrom(undefined, undefined, durationMs(5_000)),
  })
  .map((rule) => ({
    ...rule,
    threshold: Math.min(rule.limit, rule.threshold),
    cost: Math.min(rule.limit, rule.cost),
    // A record keeps a token bucket's unreported usage for more than a window, so no window may end in this
    // test.
    ...(rule.algorithm === "token-bucket" && { window: durationMs(65_000) }),
  }));

const steps = fc.array(
  fc.record({
    rules: fc.subarray([0, 1, 2], { minLength: 1 }),
    client: fc.nat(3).map((number) => `c${number}`),
    cost: fc.constantFrom(1, 1, 1, 2, 9),
    ms: fc.constantFrom(0, 0, 0, 30, 250, 400, 3_000),
    /** What happens to the messages in flight. */
    fate: fc.constantFrom("arrive", "arrive", "wait", "are lost"),
  }),
  { minLength: 5, maxLength: 20 },
);

/**
 * Returns the decision without the fields that may differ: an allowed request's retry time, and the due
 * reports.
 */
const getComparableDecision = ({ decision }: Request): unknown =>
  decision && { ...decision, retryAt: decision.admitted ? 0 : decision.retryAt, due: [] };
const getCounts = ({ owners, now }: ManualWorld): unknown =>
  [...owners].map(([name, { accounts }]) => [name, accounts.inspect(now).map(({ count }) => count)]);
const getStates = (world: ManualWorld): unknown => {
  const { clients } = world.node(0);
  return [...listClientStates(clients, world.now)]
    .map(([slot, state]) => [getTagAt(clients, slot), state])
    .sort();
};

it("a client gets the same decisions with a full record as with only a table entry", async () => {
  await fc.assert(
    fc.property(steps, fc.array(ruleShape, { minLength: 3, maxLength: 3 }), (sequence, shapes) => {
      const rules = createRules(...shapes);
      const [unclaimed, recorded] = [
        new ManualWorld({ rules, sets: 64 }),
        new ManualWorld({ rules, sets: 64 }),
      ];
      let requests: [Request, Request][] = [];
      for (const { rules: set, client, cost: drawnCost, ms, fate } of sequence) {
        // A cost above the limit of a fixed window may fit with a top-up. Only a record can know that there is none.
        const fixed = rules.filter(
          ({ algorithm }, index) => algorithm === "fixed-window" && set.includes(index),
        );
        const cost = Math.min(drawnCost, ...fixed.map((rule) => Math.floor(rule.limit / rule.cost)));
        // In this world, each client gets a record before its first request.
        const { clients } = recorded.node(0);
        for (const index of set) {
          const hasher = clients.hashers[index];
          hasher?.tag(`ip=${client}`);
          const slot = clients.table.findOrCreate(index, hasher?.hi ?? 0, hasher?.lo ?? 0, recorded.now);
          clients.openRecord(slot, hasher?.hash(`ip=${client}`) ?? "", undefined, recorded.now);
        }
        const [one, other] = [unclaimed, recorded].map((world) =>
          world.request(0, { client, cost, rules: set }),
        );
        requests.push([one as Request, other as Request]);
        for (const world of [unclaimed, recorded]) {
          if (fate === "arrive") {
            world.deliverAll();
          } else if (fate === "are lost") {
            world.network = [];
          }
          world.tick(ms);
        }
        for (const [first, second] of requests) {
          expect(getComparableDecision(first)).toEqual(getComparableDecision(second));
        }
        requests = requests.filter(([{ decision }]) => decision === undefined);
        expect(getStates(unclaimed)).toEqual(getStates(recorded));
        expect(getCounts(unclaimed)).toEqual(getCounts(recorded));
      }
    }),
    { numRuns: cases(200) },
  );
});

it("each rule of a request is charged once, although their entries evict each other from a full set", () => {
  const rules = Array.from({ length: 9 }, (_, index) =>
    ruleWith({ name: `r${index}`, ruleId: `${index}`.repeat(16), limit: 9, threshold: 5 }),
  );
  const world = new ManualWorld({ rules, sets: 1 });
  expect(world.request(0).decision).toMatchObject({ admitted: true, how: "credit" });
  const states = [...listClientStates(world.node(0).clients, world.now)];
  expect(states.map(([, { used }]) => used)).toEqual(states.map(() => 1));
  expect(states.length).toBeGreaterThanOrEqual(7);
});

it("a new client gets its own quota when it reuses an evicted client's entry", () => {
  const world = new ManualWorld({ rules: [ruleWith({ limit: 9, threshold: 9 })], sets: 1 });
  for (let client = 0; client < 7; client += 1) {
    for (let n = 0; n < 3; n += 1) {
      world.request(0, { client: `busy ${client}` });
    }
  }
  for (let client = 0; client < 20; client += 1) {
    world.tick(100);
    // The eighth entry has the least usage, so each new client evicts the previous new one.
    expect(world.request(0, { client: `new ${client}` }).decision?.quotas).toMatchObject([
      { limit: 9, remaining: 8, resetAt: T0 + MINUTE },
    ]);
  }
});

it("quotas are reported only for enforced rules", () => {
  const rules = createRules({}, {}, { mode: "shadow" });
  const world = new ManualWorld({ rules });
  const getQuotas = (set: RuleSet, enforce: boolean) => {
    const requests = new RequestDecider(world.node(0).clients, { enforce });
    const outcome = requests.decide(set, { getKey: () => "ip=1", getCost: () => 1 }, world.now);
    return outcome.kind === "decided" && outcome.quotas.map(({ rule, remaining }) => [rule.name, remaining]);
  };
  expect(getQuotas(RuleSet.empty(rules).withRule(0).withRule(2), true)).toEqual([["a", 9]]);
  expect(getQuotas(RuleSet.empty(rules, false).withRule(0), false)).toEqual([]);
});

it("the fast path produces the same decisions, usage and spread samples as the audited path", () => {
  const rules = createRules({ limit: 1_000, threshold: 900, spread: "auto", usage: true });
  const [unclaimed, getCounts] = [false, true].map((isAudited) => {
    const world = new ManualWorld({ rules });
    const used: unknown[] = [];
    const count: Meter["count"] = (_, { index, hi, lo, cost }, isAdmitted, now) =>
      used.push([index, hi, lo, cost, isAdmitted, now]);
    const meter: Meter = { count, getUser: () => ({}), add: () => undefined };
    const requests = new RequestDecider(world.node(0).clients, {
      enforce: true,
      getAuditEvent: isAudited ? buildAuditEvent : () => undefined,
      meter,
    });
    const decisions = Array.from({ length: 500 }, (_, n) =>
      requests.decide(
        RuleSet.empty(rules).withRule(0),
        { getKey: () => `ip=${n % 7}`, getCost: () => 1 + (n % 3) },
        world.now,
      ),
    );
    return {
      decisions,
      used,
      spreadSamples: requests.spreadSamples,
      auditCount: requests.auditEvents.length,
    };
  });
  expect(unclaimed).toEqual({ ...getCounts, auditCount: 0 });
  expect(unclaimed?.spreadSamples.length).toBeGreaterThan(0);
  expect([getCounts?.auditCount, getCounts?.used.length]).toEqual([500, 500]);
});

it("a request that holds a queue slot is not counted locally, because its owner has counted it", () => {
  const rules = createRules({});
  const world = new ManualWorld({ rules });
  const requests = new RequestDecider(world.node(0).clients, { enforce: true });
  const decide = (slotQuota?: Quota) =>
    requests.decide(
      RuleSet.empty(rules).withRule(0),
      { getKey: () => "ip=1", getCost: () => 1 },
      world.now,
      slotQuota && [slotQuota],
    );
  const [slotQuota] = (decide() as Decision).quotas;
  expect(decide(slotQuota)).toMatchObject({ admitted: true, how: "owner" });
  expect(decide()).toMatchObject({ how: "credit", quotas: [{ remaining: 8 }] });
});

/** A request under several rules is charged to all of them or to none. */
import { describe, expect, it } from "vitest";
import { listClientStates } from "../../../../shared/isolate/view.ts";
import { createRules, isAdmitted, ManualWorld } from "../../support/manual-world.ts";
import { MINUTE, T0 } from "../../support/test-owner.ts";

/** Returns the used and reserved quota of each client at node 0 under a rule. */
const getUsed = (world: ManualWorld, rule: number): number[] =>
  [...listClientStates(world.node(0).clients, world.now)].flatMap(([, state]) =>
    state.rule === world.rules[rule]?.name ? [state.used] : [],
  );

describe("several rules on one request", () => {
  it("are all charged from the local allowance, without any message", () => {
    const world = new ManualWorld({ rules: createRules({}, {}, { mode: "shadow" }) });
    expect(world.request(0, { cost: 2 }).decision).toMatchObject({
      admitted: true,
      how: "credit",
      rule: { name: "a" },
      quotas: [
        { rule: { name: "a" }, remaining: 8 },
        { rule: { name: "b" }, remaining: 8 },
      ],
    });
    expect([0, 1, 2].map((rule) => getUsed(world, rule))).toEqual([[2], [2], [2]]);
    expect(world.network).toEqual([]);
  });

  it("are not charged for a rejected request, at the isolate or at an owner", () => {
    const rules = createRules(
      { limit: 5, threshold: 4 },
      { limit: 9, threshold: 1 },
      { limit: 1, threshold: 1 },
    );
    const world = new ManualWorld({ nodes: 2, rules, announces: false });
    world.requestAndDeliver(1, { rules: [2] });
    // This isolate does not know that the last rule's limit is reached, so the second rule's owner grants
    // first.
    const denied = world.requestAndDeliver(0);
    expect(denied.decision).toMatchObject({
      admitted: false,
      how: "owner",
      rule: { name: "c" },
      retryAt: T0 + MINUTE,
    });
    expect([0, 1, 2].map((rule) => getUsed(world, rule).join())).toEqual(["", "0", "0"]);
    expect(rules.slice(1).map((rule) => world.count(rule))).toEqual([0, 1]);
  });

  it("contact no owner if a later rule rejects the request locally", () => {
    const world = new ManualWorld({ rules: createRules({ threshold: 1 }, { limit: 1, threshold: 1 }) });
    for (let n = 0; n < 2; n += 1) {
      world.requestAndDeliver(0, { rules: [1] });
    }
    expect(world.request(0).decision).toMatchObject({
      admitted: false,
      how: "blocked",
      rule: { name: "b" },
      quotas: [
        { rule: { name: "a" }, remaining: 10 },
        { rule: { name: "b" }, remaining: 0, resetAt: T0 + MINUTE },
      ],
    });
    expect(world.network).toEqual([]);
  });

  it("reject a cost above one rule's limit at once, without a charge or a message", () => {
    const rules = createRules({ threshold: 1 }, { limit: 3, threshold: 1, algorithm: "sliding-window" });
    const world = new ManualWorld({ rules });
    expect(world.request(0, { cost: 4 }).decision).toMatchObject({ admitted: false, rule: { name: "b" } });
    expect(world.network).toEqual([]);
    expect([getUsed(world, 0), getUsed(world, 1)]).toEqual([[], []]);
  });

  it("may include a shadow rule, which counts and is named in the decision but never rejects", () => {
    const world = new ManualWorld({ rules: createRules({}, { limit: 1, threshold: 1, mode: "shadow" }) });
    const requests = [0, 1].map(() => world.requestAndDeliver(0));
    expect(requests.map(isAdmitted)).toEqual([true, true]);
    expect(requests[1]?.decision).toMatchObject({
      rule: { name: "b" },
      quotas: [{ rule: { name: "a" }, remaining: 8 }],
    });
    expect(world.request(0, { rules: [1] }).decision).toMatchObject({ admitted: true, how: "blocked" });
    const large = world.requestAndDeliver(0, { cost: 2, rules: [1] });
    expect(isAdmitted(large)).toBe(true);
    expect([getUsed(world, 0), getUsed(world, 1)]).toEqual([[2], [1]]);
  });

  it("charge the right entry if a later rule's entry was evicted while the request waited", () => {
    const rules = createRules({ threshold: 1, limit: 100 }, { threshold: 10 });
    const world = new ManualWorld({ rules, sets: 1 });
    const request = world.request(0);
    for (let n = 0; n < 7; n += 1) {
      world.request(0, { client: `flood ${n}`, rules: [1] });
    }
    world.deliverAll();
    expect(isAdmitted(request)).toBe(true);
    expect(getUsed(world, 1)).toEqual(getUsed(world, 1).map(() => 1));
    expect(getUsed(world, 1)).toHaveLength(7);
  });

  it("are each charged once if one rule's new entry evicts another entry in the same decision", () => {
    const world = new ManualWorld({ rules: createRules({ threshold: 10 }, { threshold: 10 }), sets: 1 });
    for (let round = 0; round < 2; round += 1) {
      for (let n = 0; n < 8 - round; n += 1) {
        world.request(0, { client: `busy ${n}`, cost: 2, rules: [0] });
      }
    }
    expect(isAdmitted(world.request(0, { client: "new" }))).toBe(true);
    expect(getUsed(world, 1)).toEqual([1]);
  });
});

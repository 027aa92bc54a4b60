/** The decision on a request: all of its rules or none, and who is asked for what. */
import { describe, expect, it } from "vitest";
import { listClientStates } from "../../../shared/isolate/view.ts";
import { isAdmitted, rulesOf, World } from "./by-hand.ts";
import { MINUTE, T0 } from "./credit-owner.ts";

/** What node 0 has admitted under a rule, and keeps for requests that wait; of all clients that it knows. */
const usedAt = (world: World, rule: number): number[] =>
  [...listClientStates(world.node(0).clients, world.now)].flatMap(([, state]) =>
    state.rule === world.rules[rule]?.name ? [state.used] : [],
  );

describe("several rules on one request", () => {
  it("are taken all at once, in credit alone without any message", () => {
    const world = new World({ rules: rulesOf({}, {}, { mode: "shadow" }) });
    expect(world.request(0, { cost: 2 }).decision).toMatchObject({
      admitted: true,
      how: "credit",
      rule: { name: "a" },
      quotas: [
        { rule: { name: "a" }, remaining: 8 },
        { rule: { name: "b" }, remaining: 8 },
      ],
    });
    expect([0, 1, 2].map((rule) => usedAt(world, rule))).toEqual([[2], [2], [2]]);
    expect(world.network).toEqual([]);
  });

  it("a denied request charges none of them, neither here nor at an owner", () => {
    const rules = rulesOf({ limit: 5, threshold: 4 }, { limit: 9, threshold: 1 }, { limit: 1, threshold: 1 });
    const world = new World({ nodes: 2, rules, announces: false });
    world.ask(1, { rules: [2] });
    // Nobody here has heard that the last rule is full: the owner of the second one grants first.
    const denied = world.ask(0);
    expect(denied.decision).toMatchObject({
      admitted: false,
      how: "owner",
      rule: { name: "c" },
      retryAt: T0 + MINUTE,
    });
    expect([0, 1, 2].map((rule) => usedAt(world, rule).join())).toEqual(["", "0", "0"]);
    expect(rules.slice(1).map((rule) => world.count(rule))).toEqual([0, 1]);
  });

  it("asks no owner for a request that a later rule blocks without I/O", () => {
    const world = new World({ rules: rulesOf({ threshold: 1 }, { limit: 1, threshold: 1 }) });
    for (let n = 0; n < 2; n += 1) world.ask(0, { rules: [1] });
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

  it("a cost above one rule's limit is denied at once, charges nothing and asks nobody", () => {
    const world = new World({ rules: rulesOf({ threshold: 1 }, { limit: 3, threshold: 1 }) });
    expect(world.request(0, { cost: 4 }).decision).toMatchObject({ admitted: false, rule: { name: "b" } });
    expect(world.network).toEqual([]);
    expect([usedAt(world, 0), usedAt(world, 1)]).toEqual([[], []]);
  });

  it("a shadow rule counts but never denies; what it would have said is noted", () => {
    const world = new World({ rules: rulesOf({}, { limit: 1, threshold: 1, mode: "shadow" }) });
    const requests = [0, 1].map(() => world.ask(0));
    expect(requests.map(isAdmitted)).toEqual([true, true]);
    expect(requests[1]?.decision).toMatchObject({
      rule: { name: "b" },
      quotas: [{ rule: { name: "a" }, remaining: 8 }],
    });
    expect(world.request(0, { rules: [1] }).decision).toMatchObject({ admitted: true, how: "blocked" });
    const large = world.ask(0, { cost: 2, rules: [1] });
    expect(isAdmitted(large)).toBe(true);
    expect([usedAt(world, 0), usedAt(world, 1)]).toEqual([[2], [1]]);
  });

  it("finds a later rule's entry anew after waiting: another client's took its place meanwhile", () => {
    const rules = rulesOf({ threshold: 1, limit: 100 }, { threshold: 10 });
    const world = new World({ rules, sets: 1 });
    const request = world.request(0);
    for (let n = 0; n < 7; n += 1) world.request(0, { client: `flood ${n}`, rules: [1] });
    world.settle();
    expect(isAdmitted(request)).toBe(true);
    expect(usedAt(world, 1)).toEqual(usedAt(world, 1).map(() => 1));
    expect(usedAt(world, 1)).toHaveLength(7);
  });

  it("one rule's entry may take another's place in the same step, and each is still counted once", () => {
    const world = new World({ rules: rulesOf({ threshold: 10 }, { threshold: 10 }), sets: 1 });
    for (let round = 0; round < 2; round += 1)
      for (let n = 0; n < 8 - round; n += 1) world.request(0, { client: `busy ${n}`, cost: 2, rules: [0] });
    expect(isAdmitted(world.request(0, { client: "new" }))).toBe(true);
    expect(usedAt(world, 1)).toEqual([1]);
  });
});

/** An isolate's budget for first claims, on its own and under a flood of new clients. */
import { describe, expect, it } from "vitest";
import type { Budget } from "../../../../../shared/budget.ts";
import {
  CLAIMS_BURST,
  CLAIMS_PER_SECOND,
  createClaimBudget,
  FairClaims,
} from "../../../../../shared/isolate/claims/fair-claims.ts";
import { epochMs } from "../../../../../shared/time.ts";
import { cases } from "../../../../length.ts";
import { ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { T0 } from "../../../support/test-owner.ts";

/** Takes claims at one instant until the budget is empty, and returns their number. */
function drain(budget: Budget, at: number): number {
  let taken = 0;
  while (taken <= CLAIMS_BURST && budget.take(epochMs(at))) {
    taken += 1;
  }
  return taken;
}

describe("the claim budget", () => {
  it("allows CLAIMS_BURST at once and then CLAIMS_PER_SECOND, even in steps of 1 ms", () => {
    const budget = createClaimBudget();
    expect(drain(budget, T0)).toBe(CLAIMS_BURST);
    let taken = 0;
    for (let ms = 1; ms <= 10_000; ms += 1) {
      taken += drain(budget, T0 + ms);
    }
    // Floating-point sums may be one claim short at the end.
    expect(taken).toBeGreaterThanOrEqual(10 * CLAIMS_PER_SECOND - 1);
    expect(taken).toBeLessThanOrEqual(10 * CLAIMS_PER_SECOND);
  });

  it("accumulates no more than CLAIMS_BURST", () => {
    const budget = createClaimBudget();
    drain(budget, T0);
    expect(drain(budget, T0 + 86_400_000)).toBe(CLAIMS_BURST);
  });

  it("does not refill when the clock moves backwards", () => {
    const budget = createClaimBudget();
    drain(budget, T0);
    expect(drain(budget, T0 - 5_000)).toBe(0);
    expect(drain(budget, T0)).toBe(0);
    expect(drain(budget, T0 + 1_000)).toBe(CLAIMS_PER_SECOND);
  });
});

it.each([
  ["a network", 1, 7, 1 / 2],
  ["a rule", 2, undefined, 4 / 5],
])("a flood from %s leaves part of the claim budget to others", (_, rules, network, share) => {
  const claims = new FairClaims(rules, 1);
  let taken = 0;
  while (claims.take(0, network, T0)) {
    taken += 1;
  }
  expect(taken).toBe(share * CLAIMS_BURST);
  expect(claims.take(rules - 1, 8, T0)).toBe(true);
});

describe("an isolate under a flood of clients", () => {
  /** A request of cost 2 exceeds the local allowance. */
  const rule = ruleWith({ threshold: 2, onFailure: "local" });
  const flood = { nodes: 2, rules: [rule], sets: 512 };
  /** Sends one request for each of `count` new clients. Returns the clients that exceeded the claim budget. */
  function sendFlood(world: ManualWorld, count: number, prefix = "c"): string[] {
    const refused: string[] = [];
    for (let client = 0; client < count; client += 1) {
      const { decision } = world.request(0, { client: `${prefix}${client}`, cost: 2 });
      if (decision?.cause === "claim-budget") {
        refused.push(`${prefix}${client}`);
      }
      world.deliverAll();
    }
    return refused;
  }

  it("claims clients until its budget is empty, and decides the rest locally with the cause claim-budget", () => {
    const world = new ManualWorld(flood);
    expect(sendFlood(world, CLAIMS_BURST + 50)).toHaveLength(50);
    expect(world.owners.size).toBe(CLAIMS_BURST);
    world.tick(1_000);
    expect(sendFlood(world, 60, "d")).toHaveLength(60 - CLAIMS_PER_SECOND);
    expect(world.owners.size).toBe(CLAIMS_BURST + CLAIMS_PER_SECOND);
  });

  it("claims a client once the budget has refilled, and reports what on_failure allowed before", () => {
    const world = new ManualWorld(flood);
    const [refused] = sendFlood(world, CLAIMS_BURST + 1);
    expect(refused).toBe(`c${CLAIMS_BURST}`);
    world.tick(1_000);
    const request = world.requestAndDeliver(0, { client: refused ?? "" });
    expect(request.decision).toMatchObject({ admitted: true, how: "owner" });
    const owner = [...world.owners.values()].at(-1);
    expect(owner?.accounts.inspect(world.now)).toMatchObject([{ count: 3 }]);
  });

  it("still contacts the owners of clients that are already claimed", () => {
    const world = new ManualWorld(flood);
    // The client stays claimed after the reset.
    for (let sent = 0; sent <= 10; sent += 1) {
      world.requestAndDeliver(1, { client: "elsewhere" });
    }
    world.command({ kind: "reset" }, "elsewhere");
    world.deliverAll();
    sendFlood(world, CLAIMS_BURST + 1);
    for (const client of ["c0", "c1", "elsewhere"]) {
      const request = world.requestAndDeliver(0, { client, cost: 2 });
      expect(request.decision).toMatchObject({ admitted: true, how: "owner" });
    }
  });

  it("charges one claim for several concurrent requests of a new client", () => {
    const world = new ManualWorld(flood);
    for (let client = 0; client < CLAIMS_BURST; client += 1) {
      world.request(0, { client: `c${client}`, cost: 2 });
      world.request(0, { client: `c${client}`, cost: 2 });
    }
    expect(world.node(0).waiting.size).toBe(2 * CLAIMS_BURST);
    world.deliverAll();
    expect(world.owners.size).toBe(CLAIMS_BURST);
  });

  it.each([
    ["shared owners", { owners: 64 }],
    ["an exact rule", { threshold: 1 }],
    ["a fail-closed rule", { onFailure: "closed" }],
  ] as const)("applies no budget to %s", (_, fields) => {
    const world = new ManualWorld({ ...flood, rules: [{ ...rule, ...fields }] });
    expect(sendFlood(world, CLAIMS_BURST + 10)).toEqual([]);
  });

  it("stays within its budget when 50,000 clients reach the threshold in a minute at four isolates", () => {
    const world = new ManualWorld({
      nodes: 4,
      rules: [rule],
      sets: 4_096,
      announces: false,
    });
    const decided = { owner: 0, degraded: 0 };
    const clients = cases(50_000);
    for (let client = 0; client < clients; client += 1) {
      world.request(client % 4, { client: `c${client}` });
      const second = world.requestAndDeliver(client % 4, { client: `c${client}` });
      // This client has nothing left to send. Otherwise the world would scan all clients at every step.
      for (const node of world.nodes) {
        node.known.clear();
      }
      const { how } = second.decision ?? {};
      if (how === "owner" || how === "degraded") {
        decided[how] += 1;
      }
      // Five clients arrive per 6 ms, in both the full and the short run.
      if (client % 5 === 4) {
        world.tick(6);
      }
    }
    expect(decided.owner + decided.degraded).toBe(clients);
    expect(world.owners.size).toBe(decided.owner);
    // Each of the four isolates claims its burst and then 50 per second. Each may be one claim short at the
    // end.
    const seconds = ((clients / 5) * 6) / 1_000;
    const budget = 4 * (CLAIMS_BURST + seconds * CLAIMS_PER_SECOND);
    expect(decided.owner).toBeLessThanOrEqual(budget);
    expect(decided.owner).toBeGreaterThan(budget - 8);
  });
});

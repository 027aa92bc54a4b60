/**
 * A request reserves quota under one rule while another rule is undecided. Requests that need that quota wait
 * for the result.
 */
import { describe, expect, it } from "vitest";
import { RESERVATION_WAIT_MAX } from "../../../../shared/isolate/waiting/waiter-queue.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { between, durationMs } from "../../../../shared/time.ts";
import { createRules, getOutcome, ManualWorld, type Request } from "../../support/manual-world.ts";

const [A, B] = [0, 1];
/** The one-way latency, in ms. */
const LATENCY_MS = 10;

/** Creates a world with the exact rules A and B. */
const createWorld = (a: Partial<Rule>, b: Partial<Rule> = {}, nodes = 1): ManualWorld =>
  new ManualWorld({
    nodes,
    rules: createRules({ threshold: 1, limit: 1, ...a }, { threshold: 1, limit: 1, ...b }),
  });

/** Returns the outcomes after 3 s. Lease requests under the rule `lost` never arrive. */
function getOutcomes(world: ManualWorld, requests: readonly Request[], lost?: number): readonly unknown[] {
  const isLost = (version: string): boolean => lost !== undefined && version === world.rules[lost]?.ruleId;
  for (let ms = 0; ms < 3_000; ms += LATENCY_MS) {
    world.deliverInFlight(
      (message) => message.kind !== "lease-request" || !isLost(message.leaseRequest.rule.version),
    );
    world.tick(LATENCY_MS);
  }
  return requests.map(getOutcome);
}

describe("a request reserves the last unit of rule A, and rule B rejects it:", () => {
  it("a later request gets the unit", () => {
    const world = createWorld({});
    world.request(0, { rules: [B] });
    const both = world.request(0);
    const alone = world.request(0, { rules: [A] });
    expect(getOutcomes(world, [both, alone])).toEqual(["denied (owner)", "owner"]);
    expect(world.count(world.rules[A])).toBe(1);
  });

  it("a request in the same lease request gets the unit, and the limit holds", () => {
    const world = createWorld({ limit: 2 });
    world.request(0, { rules: [B] });
    const first = world.request(0, { rules: [A] });
    const both = world.request(0);
    const others = [world.request(0, { rules: [A] }), world.request(0, { rules: [A] })];
    expect(getOutcomes(world, [first, both, ...others])).toEqual([
      "owner",
      "denied (owner)",
      "owner",
      "denied (owner)",
    ]);
  });

  it("a request at another isolate gets the unit", () => {
    const world = createWorld({}, {}, 2);
    world.request(0, { rules: [B] });
    const both = world.request(0);
    const alone = world.request(1, { rules: [A] });
    expect(getOutcomes(world, [both, alone])).toEqual(["denied (owner)", "owner"]);
  });

  it("a request under both rules with another key under B gets the unit", () => {
    const world = createWorld({});
    const [one, other] = [{ clients: ["site", "one"] }, { clients: ["site", "other"] }];
    world.request(0, { ...one, rules: [B] });
    const both = world.request(0, one);
    const alike = world.request(0, other);
    expect(getOutcomes(world, [both, alike])).toEqual(["denied (owner)", "owner"]);
  });

  it("requests with other costs get the released quota", () => {
    const world = createWorld({ limit: 10 }, { limit: 4 });
    world.request(0, { rules: [B] });
    const both = world.request(0, { cost: 4 });
    const others = [7, 2].map((cost) => world.request(0, { rules: [A], cost }));
    expect(getOutcomes(world, [both, ...others])).toEqual(["denied (owner)", "owner", "owner"]);
  });

  it("the reservation causes no ban", () => {
    const world = createWorld({ blockFor: durationMs(600_000) });
    world.request(0, { rules: [B] });
    const both = world.request(0);
    const alone = world.request(0, { rules: [A] });
    expect(getOutcomes(world, [both, alone])).toEqual(["denied (owner)", "owner"]);
  });
});

describe("a request reserves the last unit of rule A, and rule B allows it:", () => {
  it("the requests that waited for the unit are rejected", () => {
    const world = createWorld({}, { limit: 5 }, 2);
    const both = world.request(0);
    const others = [0, 1].map((at) => world.request(at, { rules: [A] }));
    expect(getOutcomes(world, [both, ...others])).toEqual(["owner", "denied (owner)", "denied (owner)"]);
    expect(world.count(world.rules[A])).toBe(1);
  });
});

it("requests wait about a second at most for a unit of rule A whose holder gets no reply under rule B", () => {
  const world = createWorld({}, { deadline: durationMs(10_000) }, 2);
  const since = world.now;
  const both = world.request(0);
  const others = [0, 1].map((at) => world.request(at, { rules: [A] }));
  expect(getOutcomes(world, [both, ...others], B)).toEqual([undefined, "denied (owner)", "denied (owner)"]);
  for (const { decidedAt } of others) {
    expect(between(since, decidedAt)).toBeLessThan(RESERVATION_WAIT_MAX + 4 * LATENCY_MS);
  }
});

it("a request that waits for a unit reserved in its own isolate sends fewer than five lease requests", () => {
  const world = createWorld({}, { deadline: durationMs(10_000) });
  world.request(0);
  const other = world.request(0, { rules: [A] });
  expect(getOutcomes(world, [other], B)).toEqual(["denied (owner)"]);
  expect(other.pending?.client.sender.seq).toBeLessThan(5);
});

/** Rules that take their final cost from the application's `costAfter` function. */
import { describe, expect, it } from "vitest";
import { getCostAtHeaders, withCostFromCode } from "../../../../../shared/rules/costs/response-cost.ts";
import type { Rule } from "../../../../../shared/rules/rule.ts";
import { RuleSet } from "../../../../../shared/rules/rule-set.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { ManualWorld } from "../../../support/manual-world.ts";

const BUCKET = { algorithm: "token-bucket", limit: 1, window: "1h", burst: 1_000, threshold: 1 };

const parseRule = (rule: object): Rule => readRules([rule])[0] as Rule;
const createWorld = (rule: object): ManualWorld =>
  new ManualWorld({ nodes: 2, rules: [withCostFromCode(parseRule(rule))] });

it.each([
  { limit: 5, algorithm: "concurrent", hold_max: "1m" },
  { limit: 5, window: "1m", cost: { by: "response-header:x-cost", max: 5 } },
])("leaves the rule %j unchanged", (config) => {
  const rule = parseRule(config);
  expect(withCostFromCode(rule)).toBe(rule);
});

it.each([
  [200, "10", 10],
  [200, "700", 700],
  [200, undefined, 400],
  [500, "10", 0],
])("with count, charges the status %i and the cost %s as %i", (status, ownCost, cost) => {
  const rule = withCostFromCode(parseRule({ limit: 1_000, window: "1h", count: { status: [200] } }));
  expect(getCostAtHeaders(rule, { status, header: () => null, ownCost }, 400, () => {})).toBe(cost);
});

describe("under a token bucket", () => {
  it.each([
    [0, 0],
    [10, 10],
    [700, 700],
    // The debt is capped at what 100 windows refill.
    [1e12, 1_100],
  ])("a reservation of 400 with a final cost of %i takes %i tokens", (cost, count) => {
    const world = createWorld(BUCKET);
    const request = world.requestAndDeliver(0, { cost: 400 });
    expect(world.count()).toBe(400);
    world.respond(request, cost);
    world.deliverAll();
    expect(world.count()).toBe(count);
    // Owners of all releases would split the cost into installments of the limit.
    expect(world.account().policy).not.toHaveProperty("carries");
  });

  it("a response that takes several windows is charged only its final cost", () => {
    const world = createWorld({ ...BUCKET, window: "1s" });
    const request = world.requestAndDeliver(0, { cost: 400 });
    for (let ms = 0; ms < 10_000; ms += 500) {
      for (const { client, reservation } of request.decision?.reservedCharges ?? []) {
        client.lease.renew(reservation, world.now);
      }
      world.pass(500);
    }
    world.respond(world.requestAndDeliver(1), 0);
    world.respond(request, 10);
    world.deliverAll();
    expect(world.count()).toBe(10);
  });
});

it.each([400, 700])(
  "the isolate does not charge the cost %i of a request that holds a queue slot",
  (cost) => {
    const { rules, now, nodes } = createWorld({ ...BUCKET, over: "wait" });
    const [rule, { requests }] = [rules[0] as Rule, nodes[0] as ManualWorld["nodes"][number]];
    const keyAndCost = { getKey: () => "ip=c", getCost: () => 400 };
    const slotQuota = { rule, limit: 1, remaining: 600, resetAt: now };
    const decision = requests.decide(RuleSet.empty(rules).withRule(0), keyAndCost, now, [slotQuota]);
    if (decision.kind === "waiting") {
      throw new Error("a request with a slot does not wait");
    }
    requests.onResponse(decision, () => cost, now);
    expect(decision.reservedCharges?.[0]?.client.lease.usage.spent).toBe(0);
  },
);

/** A limit of 0 rejects every request, unless an override gives the client another limit. */
import { describe, expect, it } from "vitest";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { getOutcome, isAdmitted, ManualWorld } from "../../support/manual-world.ts";
import { at, TestOwner } from "../../support/test-owner.ts";

const createZeroRules = (fields: object = {}): readonly Rule[] =>
  readRules([{ name: "a", limit: 0, window: "1m", ...fields }]);

describe("a rule with limit = 0", () => {
  it.each([
    {},
    { threshold: 4, grace: 2, cost: 3 },
    { threshold: "auto" },
    { exact: true },
    { algorithm: "fixed-window" },
    { algorithm: "token-bucket", burst: 9 },
    { window: "month" },
    { on_failure: "open" },
  ])("rejects requests without contacting an owner: %j", (fields) => {
    const world = new ManualWorld({ rules: createZeroRules(fields) });
    const { decision } = world.request(0);
    expect(decision).toMatchObject({
      admitted: false,
      how: "blocked",
      tooLarge: true,
      quotas: [{ limit: 0, remaining: 0 }],
    });
    expect(world.network).toEqual([]);
  });

  it("rejects only the clients of the plan whose limit is 0", () => {
    const rules = createZeroRules({ limit: 5, exact: false, limits: { by: "country", XX: 0 } });
    const world = new ManualWorld({ rules });
    expect([0, 1].map((rule) => isAdmitted(world.request(0, { rules: [rule] })))).toEqual([true, false]);
  });

  it("allows a client up to its override, and rejects it again when the override ends", () => {
    const world = new ManualWorld({ nodes: 2, rules: createZeroRules() });
    world.command({ kind: "override", limit: 2, until: at(90_000) });
    world.deliverAll();
    const requests = [0, 1, 0].map((node) => world.requestAndDeliver(node));
    expect(requests.map(getOutcome)).toEqual(["owner", "owner", "denied (owner)"]);
    expect(isAdmitted(world.request(0, { client: "other" }))).toBe(false);
    world.pass(90_000);
    const last = [world.request(0), world.request(1)];
    world.deliverAll();
    expect(last.map(isAdmitted)).toEqual([false, false]);
  });
});

describe("an override of 0", () => {
  const zeroOverride = { kind: "override", limit: 1, none: true, until: at(90_000) } as const;

  it("rejects the client at every isolate until it ends, and then the rule's limit applies again", () => {
    const world = new ManualWorld({ nodes: 2, rules: createZeroRules({ limit: 10, exact: false }) });
    expect(isAdmitted(world.request(0))).toBe(true);
    world.command(zeroOverride);
    world.deliverAll();
    for (const node of [0, 1, 0]) {
      const request = world.requestAndDeliver(node);
      expect(request.decision).toMatchObject({ admitted: false, retryAt: at(90_000) });
    }
    world.pass(90_000);
    const last = world.requestAndDeliver(1);
    expect(isAdmitted(last)).toBe(true);
  });

  it.each(["sliding-window", "token-bucket"] as const)(
    "survives an owner restart under a %s",
    (algorithm) => {
      const owner = new TestOwner({ algorithm, limit: 4 });
      owner.command(zeroOverride);
      owner.command({ kind: "override", limit: 3, until: at(80_000) }, 1_000);
      owner.command(zeroOverride, 2_000);
      expect(owner.restart().getReply({ want: [1] }, 3_000)).toMatchObject({ credit: 0, remaining: 0 });
      expect(owner.result({ kind: "peek", cost: 1 }, 3_000)).toMatchObject({ none: true, remaining: 0 });
    },
  );
});

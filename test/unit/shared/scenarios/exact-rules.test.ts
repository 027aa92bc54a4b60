import { describe, expect, it } from "vitest";
import { explainBound } from "../../../../shared/rules/bounds/guarantee.ts";
import { buildPolicy } from "../../../../shared/rules/policy.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { durationMs } from "../../../../shared/time.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../support/manual-world.ts";
import { A, ago, B, MINUTE, TestOwner } from "../../support/test-owner.ts";

const [EXACT] = readRules([
  { limit: 20, window: "1m", exact: true, algorithm: "fixed-window", align: "clock" },
]) as [Rule];
const GRID = { lengthMs: MINUTE, offsetMs: durationMs(0) };

describe("under an exact rule", () => {
  it("a single isolate gets exactly the limit, because no quota is set aside for other isolates", () => {
    const world = new ManualWorld({ nodes: 3, rules: [EXACT] });
    const admitted = [11, 1, 7].map((cost) => isAdmitted(world.requestAndDeliver(0, { cost })));
    expect(admitted).toEqual([true, true, true]);
    // One unit remains, for any isolate.
    expect(isAdmitted(world.requestAndDeliver(1, { cost: 2 }))).toBe(false);
    expect([isAdmitted(world.requestAndDeliver(2)), isAdmitted(world.requestAndDeliver(2))]).toEqual([
      true,
      false,
    ]);
    expect(world.count()).toBe(20);
  });

  it("three isolates allow exactly the limit in every window", () => {
    const world = new ManualWorld({ nodes: 3, rules: [EXACT] });
    for (let window = 0; window < 3; window += 1) {
      const requests = Array.from({ length: 30 }, (_, index) =>
        world.requestAndDeliver((index + window) % 3),
      );
      expect(requests.filter(isAdmitted)).toHaveLength(20);
      world.pass(MINUTE);
    }
  });

  it("an isolate that evicted the client does not reduce the limit", () => {
    const owner = new TestOwner(buildPolicy(EXACT, GRID));
    owner.getReply({ source: A, spent: 2, credit: 2, recent: [ago(0, 2)] });
    owner.getReply({ source: `${A.slice(0, -1)}2` });
    expect(owner.getReply({ source: B, want: [19, 18] })).toMatchObject({ credit: 18, remaining: 18 });
  });
});

it("an exact rule has no local allowance, and its guarantee holds for any number of isolates", () => {
  expect(EXACT).toMatchObject({ threshold: 1, grace: 0 });
  expect(buildPolicy(EXACT, GRID)).toMatchObject({ threshold: 1 });
  expect(explainBound(EXACT)).toContain(
    "at most 20 in every window of 1m worldwide, regardless of how many isolates see the client",
  );
});

/** The maximum that several isolates allow together under a token bucket, in any interval. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getBucketBound } from "../../../../shared/rules/bounds/bound.ts";
import { durationMs } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { isAdmitted, ManualWorld, type Request, ruleWith } from "../../support/manual-world.ts";

const SOURCES = 3;
const LENGTH = 1_000;

const rules = fc
  .record({
    limit: fc.integer({ min: 1, max: 6 }),
    burst: fc.integer({ min: 1, max: 8 }),
    threshold: fc.integer({ min: 1, max: 4 }),
    grace: fc.constantFrom(0, 0, 1),
  })
  .map(({ threshold, grace, ...rule }) => ({
    ...rule,
    threshold: Math.min(threshold, rule.limit),
    grace: Math.min(grace, Math.max(0, Math.min(rule.limit, rule.burst) - threshold)),
  }));

/** Each step is a request after a pause. Messages arrive at once, but the oldest one may be lost. */
const steps = fc.array(
  fc.record({
    at: fc.nat(SOURCES - 1),
    cost: fc.constantFrom(1, 1, 1, 2),
    pause: fc.constantFrom(0, 0, 0, 1, 90, 400, 999, 1_000),
    lose: fc.constantFrom(false, false, false, true),
    kill: fc.constantFrom(false, false, false, false, true),
  }),
  { maxLength: 40, size: "max" },
);

describe("a token bucket at several isolates", () => {
  it.each([true, false])(
    "allows no more than its bound in any interval (announcements are delivered: %s)",
    async (announces) => {
      await fc.assert(
        fc.property(rules, steps, (sizes, steps) => {
          const rule = ruleWith({ ...sizes, algorithm: "token-bucket", window: durationMs(LENGTH) });
          const world = new ManualWorld({ nodes: SOURCES, rules: [rule], announces });
          const requests: Request[] = [];
          for (const { at, cost, pause, lose, kill } of steps) {
            if (pause > 0) {
              world.tick(pause);
            }
            if (kill) {
              for (const owner of world.owners.values()) {
                world.kill(owner);
              }
            }
            requests.push(world.request(at, { cost }));
            if (lose) {
              world.network.shift();
            }
            world.deliverAll();
          }
          const admitted = requests.filter(isAdmitted).sort((a, b) => a.decidedAt - b.decidedAt);
          for (const [end, { decidedAt }] of admitted.entries()) {
            let sum = 0;
            for (const request of admitted.slice(0, end + 1).reverse()) {
              sum += request.cost;
              const windows = (decidedAt - request.decidedAt) / LENGTH;
              const max = getBucketBound({ ...sizes, sources: SOURCES, windows });
              if (sum > max) {
                expect(sum).toBeLessThanOrEqual(max);
              }
            }
          }
        }),
        { numRuns: cases(250) },
      );
    },
  );

  it("renews the local allowance a window after its use, and not at a clock boundary", () => {
    const sizes = { limit: 2, burst: 1, threshold: 2 };
    const rule = ruleWith({ ...sizes, algorithm: "token-bucket", window: durationMs(LENGTH) });
    const world = new ManualWorld({ nodes: SOURCES, rules: [rule] });
    const countAllowed = () => {
      const requests = [0, 1, 2].map((at) => world.request(at));
      world.deliverAll();
      return requests.filter(isAdmitted).length;
    };
    world.tick(LENGTH - 1);
    expect(countAllowed()).toBe(SOURCES);
    world.tick(1);
    expect(countAllowed()).toBe(0);
    expect(getBucketBound({ ...sizes, sources: SOURCES, windows: 1 / LENGTH })).toBe(7.002);
    // The bucket needs this time to pay off the locally allowed requests.
    world.pass(3 * LENGTH);
    expect(countAllowed()).toBe(SOURCES);
  });

  it("charges usage from the millisecond in which the lease request was sent, however late it is reported", () => {
    const sizes = { limit: 1, burst: 2, threshold: 1 };
    const rule = ruleWith({ ...sizes, algorithm: "token-bucket", window: durationMs(10_000) });
    const world = new ManualWorld({ rules: [rule] });
    world.requestAndDeliver(0, { cost: 2 });
    // No report arrives for more than a window. By then the bucket has one token and most of a second.
    for (let ms = 0; ms < 15_000; ms += 50) {
      world.network = [];
      world.tick(50);
    }
    world.pass(2_500);
    const requests = [0, 1].map(() => world.requestAndDeliver(0));
    expect(requests.map(isAdmitted)).toEqual([true, false]);
  });
});

/** Random traffic in a mixed fleet whose owner is upgraded and rolled back. The client never exceeds its limit. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getCapacity } from "../../../../shared/rules/bounds/capacity.ts";
import type { EpochMs } from "../../../../shared/time.ts";
import { cases } from "../../../length.ts";
import { PREVIOUS } from "../../../previous-release.ts";
import { Fleet, type Release } from "../../support/mixed-fleet.ts";

const WINDOW = 60_000;
const LIMIT = 5;

const release = fc.constantFrom<Release>("previous", "current");
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ request: fc.nat(3), cost: fc.constantFrom(1, 1, 1, 2) }) },
  { weight: 4, arbitrary: fc.record({ pass: fc.oneof(fc.nat(2_000), fc.nat(40_000)) }) },
  { weight: 1, arbitrary: fc.record({ deploy: release }) },
);
type Step = typeof step extends fc.Arbitrary<infer One> ? One : never;

interface Admitted {
  readonly at: EpochMs;
  readonly cost: number;
}

function runSteps(fleet: Fleet, steps: readonly Step[]): readonly Admitted[] {
  const admitted: Admitted[] = [];
  for (const next of steps) {
    if ("pass" in next) {
      fleet.pass(next.pass);
    } else if ("deploy" in next) {
      fleet.deploy(next.deploy);
    } else if (fleet.request(next.request, next.cost).admitted) {
      admitted.push({ at: fleet.now, cost: next.cost });
    }
  }
  return admitted;
}

/** Returns the largest amount by which the allowed cost in any interval exceeds `allowedIn` for its length. */
function getMaxExcess(admitted: readonly Admitted[], allowedIn: (ms: number) => number): number {
  let getMaxExcess = Number.NEGATIVE_INFINITY;
  for (const [first, { at }] of admitted.entries()) {
    let sum = 0;
    for (const next of admitted.slice(first)) {
      sum += next.cost;
      getMaxExcess = Math.max(getMaxExcess, sum - allowedIn(next.at - at));
    }
  }
  return getMaxExcess;
}

describe.skipIf(PREVIOUS === undefined)("a mixed fleet with version 0.12.0", () => {
  it.each(["sliding-window", "fixed-window", "token-bucket"])(
    "%s: allows no more than the limit, and the full limit again after two idle windows",
    async (algorithm) => {
      const rule = { limit: LIMIT, window: "60s", threshold: 1, lease: 0, grace: 0, algorithm };
      const isolates = fc.array(release, { minLength: 4, maxLength: 4 });
      await fc.assert(
        fc.property(isolates, release, fc.array(step, { maxLength: 60 }), (isolates, owner, steps) => {
          const fleet = new Fleet({ rule, isolates, owner });
          const admitted = runSteps(fleet, steps);
          if (algorithm === "token-bucket") {
            expect(getMaxExcess(admitted, (ms) => (LIMIT * ms) / WINDOW)).toBeLessThanOrEqual(
              getCapacity(fleet.rule),
            );
          } else {
            const byWindow = new Map<number, number>();
            for (const { at, cost } of admitted) {
              const window = Math.floor(at / WINDOW);
              byWindow.set(window, (byWindow.get(window) ?? 0) + cost);
            }
            for (const sum of byWindow.values()) {
              expect(sum).toBeLessThanOrEqual(LIMIT);
            }
            expect(getMaxExcess(admitted, (ms) => (ms < WINDOW ? 0 : Number.POSITIVE_INFINITY))).toBeLessThan(
              2 * LIMIT,
            );
          }
          fleet.pass(2 * WINDOW + 1);
          expect(fleet.countAllowed(0, LIMIT)).toBe(LIMIT);
        }),
        { numRuns: cases(150) },
      );
    },
  );
});

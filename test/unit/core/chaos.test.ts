/** What no random world may do, whatever is lost, repeated, reordered or late, and whenever owners die. */
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { getWindowBound } from "../../../shared/rules/bound.ts";
import { durationMs } from "../../../shared/time.ts";
import { cases } from "../../length.ts";
import { ruleWith } from "./by-hand.ts";
import { type Admitted, admittedByRule, admittedInWindows, chaos } from "./chaos.ts";

const RUNS = { numRuns: cases(3_000) };
const algorithm = fc.constantFrom("fixed-window" as const, "sliding-window" as const);
const window = fc.constantFrom(1_000, 60_000).map(durationMs);
const sizeUpTo = (max: number) =>
  fc.integer({ min: 1, max }).chain((limit) =>
    fc.record({
      limit: fc.constant(limit),
      threshold: fc.oneof(fc.constant(1), fc.integer({ min: 1, max: limit })),
      window,
      algorithm,
    }),
  );

function expectWithin(
  size: { readonly limit: number; readonly threshold: number },
  all: readonly Admitted[],
): void {
  for (const { admitted, isolates } of all)
    expect(admitted).toBeLessThanOrEqual(getWindowBound({ ...size, sources: isolates }));
}

describe("in any world, with messages lost, repeated, reordered and late, clocks apart, and owners dying", () => {
  it("a window admits no more than limit + (isolates − 1) × (threshold − 1), whether or not credit is lent ahead", () => {
    fc.assert(
      fc.property(chaos, sizeUpTo(8), fc.constantFrom("auto" as const, 0), (happened, size, lease) =>
        expectWithin(size, admittedInWindows(happened, ruleWith({ ...size, lease }))),
      ),
      RUNS,
    );
  });

  it("two rules that requests meet alone or together: neither admits more, whatever is kept, denied and handed back", () => {
    fc.assert(
      fc.property(chaos, sizeUpTo(5), sizeUpTo(5), (happened, first, second) => {
        const rules = [
          ruleWith({ ...first, version: "a".repeat(16) }),
          ruleWith({ ...second, version: "b".repeat(16) }),
        ] as const;
        const [underFirst = [], underSecond = []] = admittedByRule(happened, rules);
        expectWithin(first, underFirst);
        expectWithin(second, underSecond);
      }),
      RUNS,
    );
  });
});

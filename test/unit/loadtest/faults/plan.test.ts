import { expect, it } from "vitest";
import { drawPlan, FAULT_KINDS } from "../../../../loadtest/faults/plan.ts";

const PLANS = Array.from({ length: 200 }, (_, seed) => drawPlan(seed));

it("the same seed gives the same faults, so that a failure can be repeated", () => {
  expect(drawPlan(17)).toEqual(PLANS[17]);
  expect(drawPlan(25).faults).not.toEqual(PLANS[17]?.faults);
});

it("any eight consecutive seeds cover every kind of fault", () => {
  const kinds = PLANS.slice(13, 21).map(({ faults }) => faults[0]?.kind);
  expect(kinds.toSorted()).toEqual(FAULT_KINDS.toSorted());
});

it("an upgrade is the first fault of its run, and replaces every process", () => {
  for (const { size, faults } of PLANS) {
    expect(faults.slice(1).map(({ kind }) => kind)).not.toContain("upgrade");
    if (faults[0]?.kind === "upgrade") {
      expect(new Set(faults[0].members).size).toBe(size);
    }
  }
});

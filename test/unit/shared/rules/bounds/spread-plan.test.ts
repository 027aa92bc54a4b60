/** The sampling probability and the number of samples that detect a thinly spread client. */

import { describe, expect, it } from "vitest";
import { getMissProbability, getSpreadPlan } from "../../../../../shared/rules/bounds/spread-plan.ts";
import { ruleWith } from "../rule-fixtures.ts";

const rule = ruleWith({ spread: "auto", limit: 100, threshold: 4 });

describe("the sampling plan", () => {
  it("detects a client at its limit with the stated probability", () => {
    const plan = getSpreadPlan(rule);
    expect(plan).toEqual({ reports: 3, probability: 0.12 });
    expect(getMissProbability({ reports: 3, probability: 0.12 }, 100)).toBeCloseTo(3.0e-4, 5);
    // For any limit, the probability of a miss is at most e^−12 (1 + 12 + 72).
    for (const limit of [13, 50, 1_000, 1_000_000]) {
      const other = getSpreadPlan({ ...rule, limit });
      expect(other && getMissProbability(other, limit)).toBeLessThan(5.23e-4);
    }
  });

  it("samples every request under a small limit, and none under an exact rule or with spread off", () => {
    expect(getSpreadPlan({ ...rule, limit: 10 })).toEqual({ reports: 3, probability: 1 });
    expect(getMissProbability({ reports: 3, probability: 1 }, 2)).toBe(1);
    expect(getMissProbability({ reports: 3, probability: 1 }, 3)).toBe(0);
    expect(getSpreadPlan({ ...rule, threshold: 1 })).toBeUndefined();
    expect(getSpreadPlan({ ...rule, spread: "off" })).toBeUndefined();
  });
});

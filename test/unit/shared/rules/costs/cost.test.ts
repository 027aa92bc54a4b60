/** Rounding costs. `test/workerd/fractional-costs.test.ts` checks the ways in which a cost can be passed. */
import { expect, it } from "vitest";
import { parseCostText, roundCost } from "../../../../../shared/rules/costs/cost.ts";
import { LIMIT_MAX } from "../../../../../shared/rules/parsing/rule-schema.ts";

it.each([
  [0, 0],
  [Number.MIN_VALUE, 1],
  [1, 1],
  [1 + Number.EPSILON, 1],
  [0.07 * 100, 7],
  [2.9999999999999996, 3],
  [3.00000001, 4],
  [1.1 * 1e11, 11e10],
  [LIMIT_MAX - 0.5, LIMIT_MAX],
  [LIMIT_MAX, LIMIT_MAX],
])("rounds %d to %d, also as the text of a header or a response body", (cost, rounded) => {
  expect([roundCost(cost), parseCostText(String(cost))]).toEqual([rounded, rounded]);
});

it("rounds a cost above the largest possible limit to that limit plus one", () => {
  for (const cost of [LIMIT_MAX + 0.5, Number.MAX_VALUE, Number.POSITIVE_INFINITY]) {
    expect(roundCost(cost)).toBe(LIMIT_MAX + 1);
  }
});

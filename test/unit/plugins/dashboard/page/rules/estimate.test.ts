/** Estimates from audited clients how many would exceed another limit. */
import { describe, expect, it } from "vitest";
import { estimateOverLimit } from "../../../../../../plugins/dashboard/page/rules/estimate.ts";

describe("the estimated number of clients over another limit", () => {
  const demand = { share: 0.01, clients: 250, peaks: [90, 30, 25, 20, 3, 1] };

  it("is extrapolated from the sample, with a confidence interval", () => {
    expect(estimateOverLimit(demand, 20)).toEqual({
      over: 3,
      about: 300,
      least: 60,
      most: 877,
      isAtLeast: false,
    });
    expect(estimateOverLimit(demand, 100)).toMatchObject({ over: 0, about: 0, least: 0, most: 367 });
    expect(estimateOverLimit(demand, 0).isAtLeast).toBe(true);
  });

  it("has a confidence interval that contains the true number about 95 % of the time", () => {
    const [truth, share] = [2_000, 0.01];
    let seed = 1;
    const random = (): number => {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed / 2_147_483_647;
    };
    const hits = Array.from({ length: 1_000 }, () => {
      const over = Array.from({ length: truth }, () => random() < share).filter(Boolean).length;
      const { least, most } = estimateOverLimit(
        { share, clients: over, peaks: Array<number>(over).fill(9) },
        8,
      );
      return least <= truth && truth <= most;
    }).filter(Boolean).length;
    expect(hits).toBeGreaterThan(930);
  });
});

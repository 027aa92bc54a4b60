import { describe, expect, it } from "vitest";
import { DistinctCounter } from "../../../../../../cli/traffic/replay/collections/distinct-counter.ts";

describe("DistinctCounter", () => {
  it("is exact up to its capacity, and beyond it gives an estimate that ignores duplicates", () => {
    const few = new DistinctCounter(1_000);
    for (let round = 0; round < 3; round++) {
      for (let at = 0; at < 1_000; at++) {
        few.add(`client ${at}`);
      }
    }
    expect([few.size, few.isExact]).toEqual([1_000, true]);
    const many = new DistinctCounter(1_000);
    for (let round = 0; round < 2; round++) {
      for (let at = 0; at < 50_000; at++) {
        many.add(`client ${at}`);
      }
    }
    expect(many.isExact).toBe(false);
    expect(Math.abs(many.size / 50_000 - 1)).toBeLessThan(0.1);
  });
});

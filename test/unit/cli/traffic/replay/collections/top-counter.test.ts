/** Counts the most frequent strings in bounded memory. */ import { describe, expect, it } from "vitest";
import { TopCounter } from "../../../../../../cli/traffic/replay/collections/top-counter.ts";

describe("TopCounter", () => {
  it("evicts the lowest counts when it is full, and reports that it did", () => {
    const ranked = new TopCounter(100);
    for (let at = 0; at < 100; at++) {
      ranked.add(`quiet ${at}`);
    }
    expect(ranked.isCut).toBe(false);
    ranked.add("busy", 5);
    for (let at = 0; at < 1_000; at++) {
      ranked.add(`other ${at}`);
      ranked.add("busy");
    }
    expect(ranked.isCut).toBe(true);
    expect(ranked.size).toBeLessThanOrEqual(100);
    expect(ranked.top(1)).toEqual([{ text: "busy", value: 1_005 }]);
  });

  it("keeps the highest value that is passed to raise", () => {
    const ranked = new TopCounter();
    for (const value of [0.5, 0.9, 0.7]) {
      ranked.raise("client", value);
    }
    expect(ranked.top(9)).toEqual([{ text: "client", value: 0.9 }]);
  });
});

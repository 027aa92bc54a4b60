/** Data points are sampled under load, and their weights add up to the number of events. */
import { describe, expect, it } from "vitest";
import {
  DataPointSampler,
  POINTS_PER_SECOND,
  type PointEvent,
} from "../../../../../plugins/metrics/logic/points.ts";
import { epochMs } from "../../../../../shared/time.ts";

const T0 = 1_800_000_000_000;
const denial: PointEvent = {
  event: "denial",
  rule: "login",
  pop: "LHR",
  how: "blocked",
  cost: 2,
  key: () => "0123456789abcdef0123456789abcdef",
};

describe("data points", () => {
  it("have the event, rule, POP, decision and key hash as blobs, the cost and weight as doubles, and the rule as index", () => {
    expect(new DataPointSampler().sample(denial, epochMs(T0))).toEqual({
      blobs: ["denial", "login", "LHR", "blocked", "0123456789abcdef0123456789abcdef"],
      doubles: [2, 1],
      indexes: ["login"],
    });
  });

  it("are limited to POINTS_PER_SECOND, and their weights add up to the events of each kind and rule", () => {
    const points = new DataPointSampler();
    const weights = new Map<string, number>();
    let written = 0;
    const sample = (event: PointEvent, ms: number) => {
      const point = points.sample(event, epochMs(T0 + ms));
      if (point === undefined) {
        return;
      }
      written += 1;
      const kind = `${point.blobs[0]} ${point.blobs[1]}`;
      weights.set(kind, (weights.get(kind) ?? 0) + point.doubles[1]);
    };
    for (let ms = 0; ms < 10_000; ms += 1) {
      sample(denial, ms);
      if (ms % 3 === 0) {
        sample({ ...denial, rule: "site" }, ms);
      }
      if (ms % 7 === 0) {
        sample({ ...denial, event: "claim" }, ms);
      }
    }
    expect(written).toBeLessThanOrEqual(11 * POINTS_PER_SECOND);
    expect(written).toBeGreaterThanOrEqual(10 * POINTS_PER_SECOND - 1);
    // One more point of each kind, once the budget has refilled, flushes the pending weights.
    for (const part of [{}, { rule: "site" }, { event: "claim" as const }]) {
      sample({ ...denial, ...part }, 20_000);
    }
    expect(Object.fromEntries(weights)).toEqual({
      "denial login": 10_001,
      "denial site": 3_335,
      "claim login": 1_430,
    });
  });

  it("compute no hash for a point that is not written", () => {
    const points = new DataPointSampler();
    let computed = 0;
    const key = () => {
      computed += 1;
      return "";
    };
    for (let event = 0; event < 1_000; event += 1) {
      points.sample({ ...denial, key }, epochMs(T0));
    }
    expect(computed).toBe(POINTS_PER_SECOND);
  });
});

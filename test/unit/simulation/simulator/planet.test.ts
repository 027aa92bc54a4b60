/** The traffic generator of planet runs, and a small complete run. */
import { describe, expect, test } from "vitest";
import { formatPlanet, isPlanetValid } from "../../../../simulation/simulator/format-planet.ts";
import { builtInPlaces } from "../../../../simulation/simulator/places.ts";
import { type PlanetReport, runPlanet } from "../../../../simulation/simulator/planet.ts";
import {
  planetTraffic,
  SHAPES,
  type Shape,
  splitTraffic,
  type TrafficRequest,
} from "../../../../simulation/simulator/traffic.ts";

const distinct = (values: readonly number[]): number => new Set(values).size;

describe("the traffic of a planet run", () => {
  const size = { places: 20, isolatesPerPlace: 4, clients: 1_000, requests: 10_000, durationMs: 60_000 };
  const all = [...planetTraffic({ ...size, seed: 7 })];
  const parts = splitTraffic({ ...size, seed: 7 });
  const sentBy = (shape: Shape): TrafficRequest[] => {
    const { from, to } = parts[shape].clients;
    return all.filter(({ client }) => client >= from && client < to);
  };

  test("is ordered by time, stays within the duration, has the stated shares, and reaches every isolate", () => {
    expect(SHAPES.map((shape) => sentBy(shape).length)).toEqual([6_900, 1_000, 100, 1_000, 1_000]);
    expect(all).toHaveLength(10_000);
    expect(all.filter(({ at }, index) => at < (all[index - 1]?.at ?? 0) || at > 60_000)).toEqual([]);
    expect(distinct(all.map(({ place, isolate }) => place * 4 + isolate))).toBe(80);
    // A quarter of the 1,000 thin requests falls into the first 15 s, give or take four standard deviations.
    const thin = sentBy("thin").filter(({ at }) => at < 15_000).length;
    expect(Math.abs(thin - 250)).toBeLessThan(60);
  });
});

describe("a small planet run", () => {
  const size = { isolatesPerPlace: 20, clients: 400, requests: 8_000, durationMs: 240_000, seed: 1 };
  const small = { ...size, places: builtInPlaces(12) };
  const progress: number[] = [];
  const report = runPlanet(small, (share) => progress.push(share));
  const sum = (name: "clients" | "requests" | "admitted" | "denied"): number =>
    Object.values(report.shapes).reduce((total, figures) => total + figures[name], 0);

  test("counts every request once, and overshoots the limit without exceeding the maximum overshoot", () => {
    expect([sum("clients"), sum("requests"), sum("admitted") + sum("denied")]).toEqual([400, 8_000, 8_000]);
    expect(report.bound).toEqual({ violated: 0, violations: [] });
    expect(report.shapes.flash.denied).toBeGreaterThan(0);
    expect(report.shapes.flash.peakShare).toBeGreaterThan(0);
    expect(progress).toEqual([0, expect.any(Number), 1]);
  });

  test("is deterministic, and reports violations if the bound ignores local allowances", () => {
    const { bound, ...same } = runPlanet({ ...small, getBound: ({ limit }) => limit });
    const { bound: _, shapes, ...rest } = report;
    expect(same).toMatchObject(rest);
    expect(Object.values(shapes).filter(({ peakShare }) => peakShare > 0).length).toBeGreaterThan(0);
    expect(bound.violated).toBeGreaterThan(0);
    for (const { rule, admitted, bound: most } of bound.violations) {
      expect(most).toBe({ page: 200, "log-in": 20 }[rule]);
      expect(admitted).toBeGreaterThan(most);
    }
  });

  test("measures blocks, none of which propagates faster than the network allows", () => {
    const { blocks, tooSoon, skew, overHub } = report.skew;
    expect([blocks > 0, tooSoon]).toEqual([true, 0]);
    for (const { p50, p99, max } of [skew, overHub]) {
      expect(p50 <= p99 && p99 <= max).toBe(true);
    }
  });

  test("is formatted as text that lists its violations", () => {
    const text = formatPlanet(report);
    expect(text).toContain("12 places, 240 isolates, 400 clients, 8,000 requests in 4 min of simulated time");
    expect(text).toMatch(/\n\nNo violation\.\n$/);
    expect(text).not.toMatch(/NaN|undefined|Infinity/);
    const violation = { rule: "page", client: 7, admitted: 1_320, isolates: 2, bound: 319 };
    const broken: PlanetReport = { ...report, bound: { violated: 21, violations: [violation] } };
    const hasty: PlanetReport = { ...report, skew: { ...report.skew, tooSoon: 1 } };
    expect([report, broken, hasty].map(isPlanetValid)).toEqual([true, false, false]);
    expect(formatPlanet(broken)).toContain(
      "\n\nrule page, client 7: 1,320 allowed by 2 isolates, but the maximum is 319\nVIOLATED: 21 clients exceeded the maximum overshoot.\n",
    );
    expect(formatPlanet(hasty)).toMatch(/\n\nVIOLATED: 1 block arrived faster than the network allows\.\n$/);
  });
});

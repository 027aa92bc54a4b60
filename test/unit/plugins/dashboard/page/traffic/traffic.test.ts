/** The bars of the dashboard's traffic chart. */
import { describe, expect, it } from "vitest";
import {
  buildBars,
  findBusiestSpan,
  HOUR_MS,
  MINUTE_MS,
  RANGES,
  sumTraffic,
} from "../../../../../../plugins/dashboard/page/traffic/traffic.ts";

const NOW = Date.UTC(2026, 0, 10, 12, 30);

describe("the bars of a time range", () => {
  const lastHour = NOW - 90 * MINUTE_MS;
  const region = {
    minutes: new Map([
      [lastHour, [10, 1]],
      [lastHour + 7 * MINUTE_MS, [50, 4]],
      [NOW, [5, 2]],
    ] as const),
    hours: new Map([
      [lastHour - 48 * HOUR_MS, [1_000, 0]],
      [lastHour, [60, 5]],
    ] as const),
  };

  it.each([
    ["1h", { requests: 10, rejected: 4 }],
    ["24h", { requests: 130, rejected: 14 }],
    ["7d", { requests: 2_130, rejected: 14 }],
  ] as const)("count each request of all regions once, over %s", (range, expected) => {
    expect(sumTraffic(buildBars([region, region], RANGES[range], NOW))).toEqual(expected);
  });

  it("lead to their busiest minute, or to the whole hour once its minutes have expired", () => {
    const old = { at: lastHour - 48 * HOUR_MS, lengthMs: HOUR_MS };
    expect(findBusiestSpan([region], { ...old, at: lastHour })).toEqual({
      at: lastHour + 7 * MINUTE_MS,
      lengthMs: MINUTE_MS,
    });
    expect(findBusiestSpan([region], old)).toEqual(old);
  });
});

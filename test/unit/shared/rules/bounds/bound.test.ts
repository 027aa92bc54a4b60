import { describe, expect, test } from "vitest";
import { getBucketBound, getWindowBound } from "../../../../../shared/rules/bounds/bound.ts";

describe("the maximum number of allowed requests in any interval of one window", () => {
  test.each([
    { limit: 10, threshold: 4, sources: 1, max: 10 },
    { limit: 10, threshold: 4, sources: 4, max: 19 },
    { limit: 10, threshold: 1, sources: 300, max: 10 },
    { limit: 2, threshold: 2, sources: 3, max: 4 },
    { limit: 10, threshold: 4, grace: 2, sources: 4, max: 25 },
    { limit: 10, threshold: 4, sources: 0, max: 0 },
  ])("is $max for limit $limit, threshold $threshold and $sources isolates", ({ max, ...rule }) => {
    expect(getWindowBound(rule)).toBe(max);
  });
});

describe("the maximum number of requests that a token bucket allows in a time span", () => {
  const bucket = { limit: 10, burst: 30, threshold: 1, sources: 4, windows: 1 };
  test.each([
    { windows: 0, max: 30 },
    { windows: 0.5, max: 35 },
    { windows: 1, max: 40 },
    { windows: 6, max: 90 },
    { threshold: 4, sources: 1, windows: 0, max: 30 + 3 },
    { threshold: 4, sources: 1, windows: 1, max: 40 + 2 * 3 },
    { threshold: 4, windows: 1, max: 40 + 4 * 2 * 3 },
    { threshold: 4, windows: 0.01, max: 30.1 + 4 * 2 * 3 },
    { threshold: 4, windows: 1.5, max: 45 + 4 * 3 * 3 },
    { sources: 0, max: 0 },
  ])("is $max with %j", ({ max, ...rule }) => {
    expect(getBucketBound({ ...bucket, ...rule })).toBe(max);
  });
});

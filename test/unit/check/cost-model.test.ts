/** Compares the cost estimate of `onecount check` with what the simulator measures. */

import { describe, expect, test } from "vitest";
import { estimateRuleCost } from "../../../cli/check/cost.ts";
import { measureClientCost } from "../../../loadtest/clients/client-cost.ts";
import { readRules } from "../../../loadtest/clients/rules.ts";
import type { Rule } from "../../../shared/rules/rule.ts";

/** The estimate may be this many times the measurement. */
const FACTOR_MAX = 2;
/** In these cases, the estimate misses `FACTOR_MAX`. The test fails if one of them meets it, or exceeds `MISSED_FACTOR_MAX`. */
const MISSES = [
  "10m, exact, 100 ms, 3 isolates",
  "1h, exact, 100 ms, 3 isolates",
  "day, exact, 100 ms, 3 isolates",
  "day, default, 100 ms, 3 isolates",
  "month, exact, 100 ms, 3 isolates",
  "month, default, 100 ms, 3 isolates",
  "1m, default, 600 ms, 3 isolates",
];
const MISSED_FACTOR_MAX = 2.4;
/** The fraction of waiting requests is measured on a sample, so it may exceed its average by this much. */
const SAMPLING_ERROR = 0.01;

interface Case {
  readonly fields: { readonly window: string; readonly [field: string]: unknown };
  readonly gapMs: number;
  readonly isolates: number;
  /** The fraction of its limit that the client uses. */
  readonly pace: number;
}

/** Returns the rule whose limit makes the client use `pace` of it. */
function buildRule({ fields, gapMs, pace }: Case): Rule {
  const parse = (limit: number): Rule => readRules([{ ...fields, limit }])[0] as Rule;
  return parse(Math.round(parse(100).window / gapMs / pace));
}

const isKnownMiss = ({ fields, gapMs, isolates }: Case): boolean =>
  MISSES.includes(
    `${fields.window}, ${fields.threshold === 1 ? "exact" : "default"}, ${gapMs} ms, ${isolates} isolates`,
  );

function expectCloseUpperEstimate(testCase: Case): void {
  const { gapMs, isolates, pace } = testCase;
  const rule = buildRule(testCase);
  // A fast client runs for two minutes, which covers several lease renewals.
  const requests = Math.max(300, 120_000 / gapMs);
  const runs = (["fixed", "random"] as const).map((spacing) =>
    measureClientCost([rule], { gapMs, spacing, isolates, requests }),
  );
  const estimate = estimateRuleCost(rule, { busy: 1, blocked: 0, isolates, pace });
  for (const [estimated, field] of [
    [estimate.ownerRequests, "calls"],
    [estimate.rowsWritten, "rowsWritten"],
  ] as const) {
    const measured = Math.round(1e6 * Math.max(...runs.map((run) => run[field])));
    expect(estimated, field).toBeGreaterThanOrEqual(measured);
    if (isKnownMiss(testCase)) {
      expect(estimated, field).toBeGreaterThan(FACTOR_MAX * measured);
      expect(estimated, field).toBeLessThanOrEqual(MISSED_FACTOR_MAX * measured);
    } else expect(estimated, field).toBeLessThanOrEqual(FACTOR_MAX * measured);
  }
  for (const { waiting } of runs)
    expect(estimate.asks / 1e6).toBeGreaterThanOrEqual(waiting - SAMPLING_ERROR);
}

describe.each(["10m", "1h", "day", "month"])("a window of %s", (window) => {
  describe.each([
    ["an exact rule", { threshold: 1 }],
    ["the default threshold", {}],
  ])("with %s", (_, accuracy) => {
    // In ten minutes, a slower client would stay below the threshold and cause no calls.
    const slowestMs = window === "10m" ? 20_000 : 180_000;
    test.each([
      [slowestMs, 1],
      [slowestMs, 3],
      [11_000, 1],
      [5_000, 3],
      [1_000, 1],
      [1_000, 10],
      [100, 3],
    ])("is estimated closely and never too low: a request every %i ms, %i isolates", (gapMs, isolates) =>
      expectCloseUpperEstimate({ fields: { window, ...accuracy }, gapMs, isolates, pace: 0.1 }),
    );
  });
});

test.each<Case>([
  { fields: { window: "month", threshold: 1 }, gapMs: 20, isolates: 10, pace: 0.1 },
  { fields: { window: "10m" }, gapMs: 3_000, isolates: 3, pace: 0.9 },
  { fields: { window: "1h", lease: 0 }, gapMs: 9_000, isolates: 1, pace: 0.5 },
  { fields: { window: "10m", algorithm: "token-bucket" }, gapMs: 2_000, isolates: 3, pace: 0.5 },
  { fields: { window: "1m" }, gapMs: 600, isolates: 3, pace: 0.1 },
  { fields: { window: "1m" }, gapMs: 400, isolates: 3, pace: 0.5 },
  { fields: { window: "1m", threshold: 1 }, gapMs: 600, isolates: 10, pace: 0.5 },
  { fields: { window: "1m", algorithm: "fixed-window" }, gapMs: 100, isolates: 3, pace: 0.1 },
])(
  "$fields is estimated closely and never too low: a request every $gapMs ms, $isolates isolates, pace $pace",
  expectCloseUpperEstimate,
);

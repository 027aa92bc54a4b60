/**
 * Compares the cost estimate of `onecount check` with the bill benchmark. The estimate must not be much lower than the measurement.
 * It may be higher, so that a cheaper limiter fails no test. `cost.test.ts` has its exact figures.
 */
import { expect, test } from "vitest";
import {
  estimateHubsMonthUsd,
  estimateIsolateMonthUsd,
  estimateRuleCost,
  estimateUsageMonthUsd,
} from "../../../../cli/cost/cost.ts";
import { REGIONS } from "../../../../shared/places/region.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { createOnecount, type RuleOptions } from "../../../../simulation/bill/limiters.ts";
import { measureBill, type Workload } from "../../../../simulation/bill/measure.ts";
import { crowd, HOUR, MINUTE, SECOND, steady } from "../../../../simulation/bill/traffic.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { buildBundle } from "../../../../simulation/virtual-platform/bundle.ts";
import { getUsdPerMillion } from "../../../../simulation/virtual-platform/meter.ts";

/** A measurement may be this many times the estimate, as docs/concepts/cost.md says. */
const FACTOR_MAX = 1.25;
/** The share of waiting requests may exceed its estimate by this much. */
const WAITING_ERROR = 0.2;
const TIMEOUT = 120_000;

const onecount = createOnecount(await buildBundle());

const parseRule = (rule: RuleOptions): Rule => readRules([rule])[0] as Rule;

interface Case {
  readonly rule: RuleOptions;
  readonly everyMs: number;
  readonly clients: number;
  /** The length of the warm-up, and of the measurement. */
  readonly minutes: number;
  /** The measurements are the means of this many runs. */
  readonly runs?: number;
}

test.each<Case>([
  { rule: { limit: 100_000, window: "month", exact: true }, everyMs: 4 * MINUTE, clients: 20, minutes: 30 },
  { rule: { limit: 1e7, window: "month", exact: true }, everyMs: 3 * SECOND, clients: 2, minutes: 8 },
  { rule: { limit: 1e8, window: "month", exact: true }, everyMs: 300, clients: 1, minutes: 3 },
  { rule: { limit: 360, window: "1h" }, everyMs: 20 * SECOND, clients: 3, minutes: 30 },
  { rule: { limit: 300, window: "1m" }, everyMs: 400, clients: 1, minutes: 3 },
  { rule: { limit: 60, window: "1m" }, everyMs: 2 * SECOND, clients: 3, minutes: 3 },
  { rule: { limit: 1_000, window: "1m" }, everyMs: 6 * SECOND, clients: 6, minutes: 3 },
  // At this pace, a quarter to three quarters of the requests wait, depending on the seed.
  { rule: { limit: 60, window: "1m", exact: true }, everyMs: 2 * SECOND, clients: 3, minutes: 3, runs: 8 },
  {
    rule: { limit: 600, window: "1m", algorithm: "token-bucket", burst: 100 },
    everyMs: 200,
    clients: 1,
    minutes: 1,
  },
  { rule: { limit: 40, window: "1m", lease: 0 }, everyMs: 3 * SECOND, clients: 3, minutes: 3 },
])(
  "the estimate covers $rule with a request every $everyMs ms",
  async ({ rule, everyMs, clients, minutes, runs = 1 }) => {
    const isolates = 3;
    const workload: Workload = {
      api: "limit",
      rule,
      isolates,
      warmUpMs: minutes * MINUTE,
      traffic: steady({ clients, everyMs, lengthMs: 2 * minutes * MINUTE }),
    };
    let [usd, waiting] = [0, 0];
    for (let seed = 1; seed <= runs; seed++) {
      const { byRole, requests, waited } = await measureBill(onecount, workload, seed);
      const calls = byRole.owner.calls + (byRole.hub.callsByMethod.announce ?? 0);
      usd += getUsdPerMillion({ ...byRole.owner, calls }, requests) / runs;
      waiting += waited / requests / runs;
    }
    const parsed = parseRule(rule);
    const pace = parsed.window / everyMs / rule.limit;
    const estimate = estimateRuleCost(parsed, { busy: 1, blocked: 0, isolates, pace });
    expect(usd).toBeLessThan(FACTOR_MAX * estimate.usd);
    expect(waiting).toBeLessThan(estimate.asks / 1e6 + WAITING_ERROR);
  },
  TIMEOUT,
);

test.each<[RuleOptions, number, number]>([
  [{ limit: 20, window: "1m" }, 0.45, 3],
  [{ limit: 20, window: "1m" }, 0.8, 3],
  [{ limit: 20, window: "1m", threshold: 4 }, 0.45, 3],
  [{ limit: 30, window: "1m", lease: 0 }, 0.3, 3],
  [{ limit: 100, window: "15m" }, 0.05, 3],
  [{ limit: 100, window: "15m" }, 0.45, 3],
])(
  "the share of waiting requests is estimated to 10 points under %j, at a pace of %d over %i isolates",
  async (rule, pace, isolates) => {
    const parsed = parseRule(rule);
    const perWindow = pace * rule.limit;
    const { requests, waited } = await measureBill(onecount, {
      api: "limit",
      rule,
      isolates,
      warmUpMs: 3 * parsed.window,
      traffic: steady({
        clients: Math.ceil(150 / perWindow),
        everyMs: parsed.window / perWindow,
        lengthMs: 8 * parsed.window,
      }),
    });
    const { asks } = estimateRuleCost(parsed, { busy: 1, blocked: 0, isolates, pace });
    expect(Math.abs(waited / requests - asks / 1e6)).toBeLessThan(0.1);
  },
  TIMEOUT,
);

test(
  "the estimate covers clients that send one request each under an exact rule",
  async () => {
    const rule = { limit: 5, window: "15m", exact: true } as const;
    const workload: Workload = {
      api: "limit",
      rule,
      isolates: 3,
      traffic: crowd(100, MINUTE),
      cleanupMs: 2 * HOUR,
    };
    const { byRole, requests } = await measureBill(onecount, workload);
    const estimate = estimateRuleCost(parseRule(rule), { busy: 0, blocked: 0, isolates: 3, pace: 0 });
    expect(getUsdPerMillion(byRole.owner, requests)).toBeLessThan(FACTOR_MAX * estimate.usd);
  },
  TIMEOUT,
);

test.each([false, true])(
  "the monthly estimates cover busy isolates whose clients stay below the threshold, with usage = %s",
  async (usage) => {
    const [isolates, regions] = [16, 3];
    const { usdPerMonth } = await measureBill(onecount, {
      api: "limit",
      // Samples are part of a rule's estimate.
      rule: { limit: 100, window: "1m", usage, spread: "off" },
      isolates,
      warmUpMs: 5 * MINUTE,
      traffic: steady({ clients: 400, everyMs: 100 * SECOND, lengthMs: 10 * MINUTE }),
    });
    const perRegion = (estimateHubsMonthUsd() + (usage ? estimateUsageMonthUsd() : 0)) / REGIONS.length;
    expect(usdPerMonth).toBeLessThan(
      FACTOR_MAX * (isolates * estimateIsolateMonthUsd() + regions * perRegion),
    );
  },
  TIMEOUT,
);

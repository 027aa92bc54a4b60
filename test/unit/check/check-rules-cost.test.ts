/** What a rule costs under a mix of traffic, in exact figures. */

import { describe, expect, test } from "vitest";
import { estimateCalls } from "../../../cli/check/calls.ts";
import {
  DEFAULT_TRAFFIC_MIX,
  estimateHubsMonthUsd,
  estimateIsolateMonthUsd,
  estimateRuleCost,
} from "../../../cli/check/cost.ts";
import { TODAY } from "../../../loadtest/clients/cores.ts";
import { placesOf } from "../../../loadtest/clients/scenario.ts";
import { STEADY_WINDOWS, steadyClient } from "../../../loadtest/clients/steady-client.ts";
import { parseRules } from "../../../shared/rules/rule.ts";
import { durationMs } from "../../../shared/time.ts";
import { isFull } from "../../length.ts";

const LOGIN = {
  limit: 20,
  window: durationMs(60_000),
  threshold: 4,
  cost: 1,
  lease: 0,
  grace: 0,
  spread: "off",
  algorithm: "sliding-window",
} as const;

test("with the default mix", () => {
  expect(estimateRuleCost(LOGIN, DEFAULT_TRAFFIC_MIX)).toEqual({
    asks: 190_000, // 200,000 claimed − 10,000 blocked
    // At 10 requests per minute, no request follows within 3 s to carry the report, so each causes two calls.
    // Add 200,000 ÷ 10 = 20,000 claims × 2 further isolates.
    ownerRequests: 420_000,
    hubMessages: 270_000, // (20,000 claims + 10,000 blocks) × 9 regions
    rowsWritten: 460_000, // those and 2 × 20,000
    // Requests (420,000 + 270,000 + 20,000 alarms) × $0.15 + rows × $1 + 420,000 rows read × $0.001, and
    // 420,000 × 10 ms + 30,000 × 300 ms + 270,000 × 25 ms = 19,950 s × 0.128 GB × $12.50: all per million.
    usd: 0.5988,
  });
});

test("nothing, where nobody is busy", () => {
  const mix = { ...DEFAULT_TRAFFIC_MIX, busy: 0, blocked: 0 };
  expect(estimateRuleCost(LOGIN, mix)).toEqual({
    asks: 0,
    ownerRequests: 0,
    hubMessages: 0,
    rowsWritten: 0,
    usd: 0,
  });
});

test("nothing, where nobody is admitted: no owner is asked", () => {
  expect(estimateRuleCost({ ...LOGIN, limit: 0, threshold: 1 }, DEFAULT_TRAFFIC_MIX)).toMatchObject({
    asks: 0,
    usd: 0,
  });
});

test("a claimed client makes as many requests in a window as claim it, at least", () => {
  const { hubMessages } = estimateRuleCost(LOGIN, { ...DEFAULT_TRAFFIC_MIX, blocked: 0, pace: 0 });
  expect(hubMessages).toBe((200_000 / 4) * 9);
});

test("costs are counted against the limit: fewer requests of a client fill a window", () => {
  const { hubMessages } = estimateRuleCost(
    { ...LOGIN, cost: 5 },
    { ...DEFAULT_TRAFFIC_MIX, blocked: 0, pace: 1 },
  );
  expect(hubMessages).toBe((200_000 / 4) * 9);
  expect(estimateRuleCost({ ...LOGIN, cost: 20 }, { ...DEFAULT_TRAFFIC_MIX, blocked: 0 }).hubMessages).toBe(
    200_000 * 9,
  );
});

test("with threshold = 1 every request asks, and nobody has anything to report", () => {
  expect(estimateRuleCost({ ...LOGIN, threshold: 1 }, DEFAULT_TRAFFIC_MIX)).toMatchObject({
    asks: 990_000,
    ownerRequests: 1_980_000, // 800,000 × 2, and 190,000 × 2
    hubMessages: 830_000 * 9, // 800,000 clients of one request, 20,000 busy ones, 10,000 blocks
    rowsWritten: 1_980_000 + 2 * 820_000,
  });
});

test("more isolates cost a report each; the hub's connections are a matter of time alone", () => {
  const DAILY = { ...LOGIN, window: durationMs(86_400_000) };
  const of = (isolates: number) =>
    estimateRuleCost(DAILY, { ...DEFAULT_TRAFFIC_MIX, isolates }).ownerRequests;
  expect([of(1), of(2), of(11)].map((calls) => Math.round(calls / 1_000))).toEqual([380, 400, 580]);
  // 30 days ÷ 26.5 s = 98,000 connections × $0.15 per million, a report over each, and the time that they take.
  expect(estimateIsolateMonthUsd()).toBe(0.0163);
  expect(estimateHubsMonthUsd()).toBe(1.9751);
});

describe("a claimed client of a rule that lends", () => {
  const LENDS = { ...LOGIN, lease: "auto", grace: 2 } as const;
  const isClose = (estimate: number, measured: number): boolean =>
    estimate >= 0.6 * measured && estimate <= 2.5 * measured;

  test.each([
    [1, 20, 0.8],
    [1, 60, 0.95],
    [1, 300, 0.8],
    [4, 20, 0.95],
    [4, 60, 0.8],
    [4, 300, 0.95],
    [10, 60, 0.95],
    [10, 300, 0.8],
  ])(
    "makes about as many calls as one that is simulated: %i isolates, %i a minute, %f of it",
    (isolates, limit, share) => {
      const client = steadyClient(TODAY, {
        limit,
        share,
        isolates: placesOf(isolates),
        seed: 1,
        windows: isFull ? STEADY_WINDOWS : 5,
      });
      const { calls, waiting } = estimateCalls({ ...LENDS, limit }, limit * share, isolates);
      const windows = client.requests / (limit * share);
      const measured = { calls: client.world.calls / windows, waiting: client.waited / windows };
      expect({ calls, measured, isClose: isClose(calls, measured.calls) }).toMatchObject({ isClose: true });
      // Hardly one waits, or more are said to than do.
      expect(waiting).toBeGreaterThan(measured.waiting - 1);
    },
  );

  test("waits with the first request at each isolate unless there is grace for it", () => {
    const waiting = (rule: object) =>
      Math.floor(estimateCalls({ ...LENDS, limit: 5_000, ...rule }, 1_000, 4).waiting);
    expect([waiting({}), waiting({ grace: 0 }), waiting({ cost: 3 })]).toEqual([0, 4, 4]);
  });

  test("is lent no more than the rule's share, and asks more often", () => {
    const calls = (lease: number | "auto") =>
      estimateCalls({ ...LENDS, limit: 5_000, lease }, 1_000, 1).calls;
    expect(calls(0.01)).toBeGreaterThan(5 * calls("auto"));
    // So often that the next request says when the last one was let in.
    expect(calls(0)).toBe(1_000);
  });

  test("costs accordingly", () => {
    const mix = { ...DEFAULT_TRAFFIC_MIX, isolates: 4, pace: 0.8 };
    const [lends, asks] = [LENDS, LOGIN].map((rule) => estimateRuleCost({ ...rule, limit: 5_000 }, mix));
    expect(lends?.asks).toBeLessThan(10);
    expect(asks?.asks).toBe(190_000);
    expect(lends?.usd).toBeLessThan(0.2 * (asks?.usd ?? 0));
    // Each client asks for its one request, which waits.
    const always = estimateRuleCost({ ...LENDS, threshold: 1, grace: 0 }, { ...mix, busy: 0, blocked: 0 });
    expect(always).toMatchObject({ asks: 1_000_000, ownerRequests: 1_000_000, hubMessages: 0 });
    // One request is a quarter of the limit, which everybody hears of.
    const few = estimateRuleCost({ ...LENDS, limit: 4, threshold: 1 }, { ...mix, busy: 0, blocked: 0 });
    expect(few.hubMessages).toBe(9_000_000);
  });
});

test("a strict rule costs what a threshold of 1 does", () => {
  const costs = [{ strict: 8 }, { threshold: 1 }].map((fields) => {
    const parsed = parseRules([{ name: "login", limit: 20, window: "1m", ...fields }]);
    return parsed.ok && parsed.rules.map((rule) => estimateRuleCost(rule, DEFAULT_TRAFFIC_MIX));
  });
  expect(costs[0]).toEqual(costs[1]);
});

test("with spread = auto hubs hear twice of each request that is picked", () => {
  const of = (limit: number, more: object = {}) =>
    estimateRuleCost(
      { ...LOGIN, limit, spread: "auto", ...more },
      { ...DEFAULT_TRAFFIC_MIX, busy: 0, blocked: 0 },
    );
  // p = 12 ÷ limit; $0.15 per million calls, and 25 ms each × 0.128 GB × $12.50.
  expect(of(1_200)).toMatchObject({ hubMessages: 20_000, usd: 0.0038 });
  expect(of(10).hubMessages).toBe(2_000_000);
  expect(of(1_200, { cost: 5 }).hubMessages).toBe(100_000);
  expect(of(1_200, { threshold: 1 }).hubMessages).toBe(9_000_000);
});

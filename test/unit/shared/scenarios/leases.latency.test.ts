/** The effect of leases on an API client with a limit of 5,000 per minute, at four POPs with realistic distances. */
import { expect, test } from "vitest";
import { REVOKE_TIMEOUT } from "../../../../shared/protocol/messages.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { durationMs } from "../../../../shared/time.ts";
import type { Isolate } from "../../../../simulation/simulator/isolate.ts";
import { World } from "../../../../simulation/simulator/world.ts";
import { DEFAULT_POPS } from "../../../../simulation/tools/pops.ts";
import { drawBelow, seededRandom, seedFor } from "../../../../simulation/tools/random.ts";
import { percentile } from "../../../../simulation/tools/statistics.ts";
import { isFull } from "../../../length.ts";
import { getPlace } from "../../support/get-place.ts";
import { ruleWith } from "../../support/manual-world.ts";

const createApiRule = (overrides: Partial<Rule> = {}): Rule =>
  ruleWith({
    limit: 5_000,
    window: durationMs(60_000),
    threshold: 4,
    onFailure: "local",
    deadline: "auto",
    lease: "auto",
    grace: 2,
    ...overrides,
  });
/** A fifth of the limit is enough for the tests whose results do not depend on the startup phase. */
const LIMIT = isFull ? 5_000 : 1_000;

/** Runs two windows. The client is claimed during the first. @param pace the requests per window, with jitter */
function simulate(rule: Rule, pace: number) {
  const places = DEFAULT_POPS.map(getPlace);
  const world = new World({ rules: [rule], places, random: seededRandom(seedFor(1, "network")) });
  const random = seededRandom(seedFor(1, "client"));
  const isolates = places.map((_, place) => world.createIsolate(place));
  for (const isolate of isolates) {
    isolate.listen();
  }
  const start = world.scheduler.now + 2 * rule.window - (world.scheduler.now % rule.window);
  const took: number[] = [];
  const decidedAt: number[] = [];
  const requests = Array.from({ length: 2 * pace }, (_, n) => {
    world.runUntil(start + (n + random()) * (rule.window / pace));
    const sentAt = world.scheduler.now;
    const isolate = isolates[drawBelow(random, isolates.length)] as Isolate;
    return isolate.request({ client: "ip=busy", rules: [0], cost: 1 }, () => {
      took.push(world.scheduler.now - sentAt);
      decidedAt[n] = world.scheduler.now;
    });
  });
  world.runUntil(world.scheduler.now + 5_000);
  const admitted = requests.filter(({ decision }) => decision?.admitted);
  const inSecondWindow = admitted.filter(({ at }) => at >= start + rule.window).length;
  // A request that waits for the owner across the end of a window is allowed in the next one, and counts there.
  const decidedInSecond = requests.filter(
    ({ decision }, n) => decision?.admitted && (decidedAt[n] as number) >= start + rule.window,
  ).length;
  const waited = requests.filter(({ decision }) => decision?.how === "owner" || decision?.how === "degraded");
  const [owner] = world.owners.values();
  return {
    requests: requests.length,
    admitted: admitted.length,
    maxPerWindow: Math.max(decidedInSecond, admitted.length - decidedInSecond),
    inSecondWindow,
    waited: waited.length / requests.length,
    p99Ms: percentile(took, 0.99),
    /** The round trip from the farthest POP to the owner. */
    roundTripMs: 2 * Math.max(...places.map((_, place) => world.oneWayMs(place, owner?.place ?? 0))),
    asks: world.tally.asks,
  };
}

test("with lease = 0, a claimed client's requests all wait for the owner, and are batched into fewer lease requests", () => {
  const { requests, admitted, waited, asks } = simulate(
    createApiRule({ limit: LIMIT, lease: 0, grace: 0 }),
    0.8 * LIMIT,
  );
  expect([requests, admitted]).toEqual([1.6 * LIMIT, 1.6 * LIMIT]);
  expect(waited).toBeGreaterThan(0.99);
  expect(asks).toBeLessThan(requests);
});

test("with leases, under 0.3 % of requests wait, p99 is at most a round trip, and under 2 % cause a lease request", () => {
  const { requests, admitted, waited, asks, p99Ms, roundTripMs } = simulate(createApiRule(), 4_000);
  expect(p99Ms).toBeLessThanOrEqual(roundTripMs);
  expect([requests, admitted]).toEqual([8_000, 8_000]);
  expect(waited).toBeLessThan(0.003);
  expect(asks).toBeLessThan(requests / 50);
});

test("a client at 98 % of its limit is never rejected, and under 1 % of its requests wait", () => {
  for (const algorithm of ["fixed-window", "sliding-window"] as const) {
    const { requests, admitted, waited } = simulate(createApiRule({ algorithm }), 4_900);
    expect(admitted).toBe(requests);
    expect(waited).toBeLessThan(0.01);
  }
});

test("a client at exactly its limit gets all of it in a fixed window, and nearly all in a sliding window", () => {
  const [fixed, sliding] = (["fixed-window", "sliding-window"] as const).map((algorithm) =>
    simulate(createApiRule({ limit: LIMIT, algorithm }), LIMIT),
  );
  expect(fixed?.inSecondWindow).toBe(LIMIT);
  expect(fixed?.waited).toBeLessThan(0.02);
  expect(sliding?.inSecondWindow).toBeGreaterThanOrEqual(LIMIT - 20);
  expect(sliding?.p99Ms).toBeLessThan(REVOKE_TIMEOUT);
});

test("a client over its limit stays within the maximum overshoot, and rarely waits for a rejection in a fixed window", () => {
  for (const algorithm of ["fixed-window", "sliding-window"] as const) {
    const { maxPerWindow, inSecondWindow, waited, p99Ms } = simulate(
      createApiRule({ limit: LIMIT, algorithm }),
      1.5 * LIMIT,
    );
    expect(maxPerWindow).toBeLessThanOrEqual(LIMIT + 3 * (4 - 1 + 2));
    expect(inSecondWindow).toBeGreaterThanOrEqual(LIMIT - 20);
    expect(waited).toBeLessThan(algorithm === "fixed-window" ? 0.02 : 0.4);
    if (algorithm === "fixed-window") {
      expect(p99Ms).toBeLessThan(REVOKE_TIMEOUT);
    }
  }
});

test("lease = 0.1 saves as many waits and lease requests as automatic leases", () => {
  const { requests, admitted, waited, asks } = simulate(createApiRule({ lease: 0.1, grace: 0 }), 4_000);
  expect(admitted).toBe(requests);
  expect(waited).toBeLessThan(0.003);
  expect(asks).toBeLessThan(requests / 50);
});

test("in a sliding window, 99 % of an over-limit client's requests wait less than a revocation", () => {
  const { p99Ms } = simulate(createApiRule({ limit: 5_000, algorithm: "sliding-window" }), 7_500);
  expect(p99Ms).toBeLessThan(REVOKE_TIMEOUT);
});

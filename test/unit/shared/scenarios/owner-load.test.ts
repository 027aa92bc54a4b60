/** The load on an owner is limited by the round-trip time, whatever the request rate. */
import { describe, expect, test } from "vitest";
import { BLOCK_TTL } from "../../../../shared/isolate/bans/blocks.ts";
import { WAITERS_MAX_ALL } from "../../../../shared/isolate/waiting/waiter-limit.ts";
import { WAITERS_MAX, WANT_MAX } from "../../../../shared/isolate/waiting/waiter-queue.ts";
import { estimateRoundTripMs } from "../../../../shared/places/distance.ts";
import { resolvePops } from "../../../../simulation/tools/pops.ts";
import { sum } from "../../../../simulation/tools/statistics.ts";
import { isFull } from "../../../length.ts";
import { type Load, type LoadResult, simulateLoad } from "./owner-load.ts";

/** The owner is next to the first POP. */
const POPS: readonly string[] = ["LHR", "CDG", "CHI", "TYO"];
const ROUND_TRIPS_MS = resolvePops(POPS).map(({ city }, _, [first]) =>
  estimateRoundTripMs(first?.city ?? city, city),
);

/** No test reaches this limit or the end of its window. Without leases, every request needs the owner. */
const RULE = {
  name: "busy",
  limit: 500_000_000,
  window: "1h",
  align: "clock",
  algorithm: "fixed-window",
  threshold: 4,
  lease: 0,
  grace: 0,
} as const;

/** Each isolate sends at most one lease request per round trip, and may have one in flight at the start. */
const getMaxLeaseRequests = (roundTripsMs: readonly number[], seconds: number): number =>
  sum(roundTripsMs.map((ms) => Math.floor((1000 * seconds) / ms) + 1));

const simulate = (load: Partial<Load> & Pick<Load, "rate" | "measuredMs">, ruleFields: object = {}) =>
  simulateLoad({
    pops: POPS,
    rule: { ...RULE, ...ruleFields },
    clients: 1,
    warmUpMs: isFull ? 1_000 : 300,
    ...load,
  });
/** Returns the total number of decided requests. */
const countDecided = ({ credit, owner, blocked, degradedAtOnce, timedOut }: LoadResult): number =>
  credit + owner + blocked + degradedAtOnce + timedOut;

describe("one client under its limit", () => {
  const slow = simulate({ rate: 1_000, measuredMs: 1_000 });
  const fast = simulate({ rate: isFull ? 100_000 : 30_000, measuredMs: 1_000 });

  test("causes at most one lease request per isolate and round trip, even at a much higher rate", () => {
    for (const { asks, calls } of [slow, fast]) {
      expect(asks).toBeLessThanOrEqual(getMaxLeaseRequests(ROUND_TRIPS_MS, 1));
      expect(calls).toBeLessThanOrEqual(getMaxLeaseRequests(ROUND_TRIPS_MS, 1));
    }
    // The owner's replies set the pace at both rates. Only the timing of writes and of the last request differs.
    expect((fast.asks - slow.asks) / slow.asks).toBeLessThan(0.05);
  });

  test("has every request decided by the owner at a moderate rate", () => {
    expect(slow).toMatchObject({ requests: 1_000, owner: 1_000, degradedAtOnce: 0, timedOut: 0 });
  });

  test("has the excess decided by on_failure at once at a very high rate, so that no request times out", () => {
    expect(fast.degradedAtOnce).toBeGreaterThan(0);
    expect(fast.timedOut).toBe(0);
    expect(fast.owner).toBeLessThanOrEqual(fast.asks * WANT_MAX + WAITERS_MAX * POPS.length);
    expect(countDecided(fast)).toBe(fast.requests);
  });

  test("has at most WAITERS_MAX waiting requests in one isolate", () => {
    expect(fast.maxWaiting).toBe(WAITERS_MAX);
  });

  test("causes at most one written row per lease request, and no announcements", () => {
    expect(fast.rowsWritten - fast.asks).toBeLessThanOrEqual(POPS.length);
    expect(fast.announcements).toBe(0);
  });
});

describe("an owner whose latency increases", () => {
  /** After 5 s, every round trip takes 320 ms longer, which exceeds the initial timeout of 260 ms. */
  const simulateDelay = (warmUpMs: number, rate: number): LoadResult =>
    simulate({ pops: ["LHR"], rate, warmUpMs, measuredMs: 3_000, addedDelay: { atMs: 5_000, ms: 320 } });

  test("decides every request again within two seconds, because the timeout adapts", () => {
    expect(simulateDelay(7_000, 100)).toMatchObject({ requests: 300, owner: 300, timedOut: 0 });
  });

  test("receives no duplicate lease requests once the round-trip estimate has adapted", () => {
    // At this rate, the requests are too far apart to be treated as one burst.
    expect(simulateDelay(12_000, 20).asks).toBeLessThanOrEqual(getMaxLeaseRequests([325], 3));
  });
});

describe("a client over its limit", () => {
  const results = [100, 20_000].map((rate) =>
    // By then, the owner has received the report of the last allowed request.
    simulate({ rate, warmUpMs: 4_000, measuredMs: 2 * BLOCK_TTL }, { limit: 20 }),
  );

  test("is always rejected locally, without waiting", () => {
    for (const { requests, blocked, longestWaitMs } of results) {
      expect(blocked).toBe(requests);
      expect(longestWaitMs).toBe(0);
    }
  });

  test("is confirmed with the owner about twice per BLOCK_TTL by each isolate, at any rate and without writes", () => {
    for (const { asks, rowsWritten } of results) {
      expect(asks).toBeLessThanOrEqual(4 * POPS.length);
      expect(asks).toBeGreaterThanOrEqual(3 * POPS.length);
      expect(rowsWritten).toBe(0);
    }
  });
});

describe("many clients that share one owner", () => {
  test("have their lease requests batched into no more calls than one client needs", () => {
    const clients = isFull ? 200 : 50;
    const { asks, calls, owner, requests } = simulate(
      { clients, rate: 100 * clients, measuredMs: 1_000 },
      { owners: 1 },
    );
    expect(calls).toBeLessThanOrEqual(getMaxLeaseRequests(ROUND_TRIPS_MS, 1));
    expect(asks).toBeGreaterThan(10 * calls);
    expect(owner).toBe(requests);
  });

  test("never wait with leases, even if their first lease requests overloaded the owner", () => {
    const rule = { owners: 1, lease: "auto", limit: 10_000, window: "1m" };
    const load = { clients: 100, rate: 1_000, warmUpMs: 4_000, measuredMs: 1_000 };
    expect(simulate(load, rule)).toMatchObject({ requests: 1_000, credit: 1_000 });
  });

  test("fill an isolate almost up to WAITERS_MAX_ALL waiting requests if the owner is unreachable, and no further", () => {
    const clients = 500;
    // An isolate near its owner has a shorter timeout, so it needs twice the rate to fill up.
    const load = isFull
      ? { pops: POPS, rate: 100_000, warmUpMs: 500 }
      : { pops: POPS.slice(0, 1), rate: 50_000, warmUpMs: 100 };
    const flood = simulate({ ...load, clients, measuredMs: 600, isUnreachable: true }, { owners: 1 });
    expect(flood.maxWaiting).toBeLessThanOrEqual(WAITERS_MAX_ALL);
    expect(flood.maxWaiting).toBeGreaterThanOrEqual(WAITERS_MAX_ALL * (1 - 1 / (clients + 1)));
    expect(flood.degradedAtOnce).toBeGreaterThan(0);
    expect(countDecided(flood)).toBe(flood.requests);
  });
});

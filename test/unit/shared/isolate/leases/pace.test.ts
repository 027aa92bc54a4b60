/** When an isolate asks for a lease, and for how much, with production's settings. */
import { describe, expect, it } from "vitest";
import { LEASE_AFTER, Pace, SLOW_LEASE } from "../../../../../shared/isolate/leases/pace.ts";
import { durationMs, epochMs } from "../../../../../shared/time.ts";
import { readRules } from "../../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../../support/manual-world.ts";

const MINUTE = 60_000;
const QUOTA = { limit: 5_000_000, window: "365d", algorithm: "fixed-window", threshold: 1 };

/**
 * Sends requests to the isolates in turn. Returns the number of calls to the owner, and the largest leased
 * total.
 */
function send(rule: object, { requests = 200, gapMs = MINUTE, nodes = 1, cost = 1 }) {
  const world = new ManualWorld({ nodes, rules: readRules([rule]), clients: { leaseAfter: LEASE_AFTER } });
  let mostLeased = 0;
  for (let sent = 0; sent < requests; sent += 1) {
    expect(isAdmitted(world.requestAndDeliver(sent % nodes, { cost }))).toBe(true);
    if (world.owners.size > 0) {
      mostLeased = Math.max(mostLeased, world.account().leases.totalLeased);
    }
    world.pass(gapMs);
  }
  const calls = world.nodes
    .flatMap(({ known }) => [...known])
    .reduce((sum, { sender }) => sum + sender.seq, 0);
  return { calls, mostLeased, world };
}

describe("under an exact rule", () => {
  it.each([
    ["a quota, once a minute over four isolates", QUOTA, { nodes: 4 }],
    ["a quota, once an hour", QUOTA, { gapMs: 60 * MINUTE }],
    ["a quota, with a large cost once a minute", QUOTA, { cost: 2_000 }],
    ["a sliding minute, every 20 s", { limit: 100, window: "1m", threshold: 1 }, { gapMs: 20_000 }],
    [
      "a token bucket, every 20 s",
      { limit: 100, window: "1m", threshold: 1, algorithm: "token-bucket" },
      { gapMs: 20_000 },
    ],
  ])("a slow client costs one call for each request and takes no lease: %s", (_, rule, traffic) => {
    expect(send(rule, traffic)).toMatchObject({ calls: 200, mostLeased: 0 });
  });

  it("a slow client's count is exact without any report", () => {
    expect(send(QUOTA, { nodes: 4 }).world.count()).toBe(200);
  });

  it.each([
    ["a quota", QUOTA],
    ["a sliding minute", { limit: 1_000_000, window: "1m", threshold: 1 }],
  ])("a client with one request a second rarely calls its owner: %s", (_, rule) => {
    expect(send(rule, { requests: 600, gapMs: 1_000 }).calls).toBeLessThan(60);
  });
});

it("a grant counts in the month in which it is made, although its request has waited since the month before", () => {
  const rules = readRules([{ limit: 1, window: "month", threshold: 1 }]);
  const world = new ManualWorld({ nodes: 2, rules, clients: { leaseAfter: LEASE_AFTER } });
  world.now = epochMs(Date.parse("2027-11-01T00:00Z") - 2_000);
  world.requestAndDeliver(0);
  world.pass(1_900);
  const waiting = world.requestAndDeliver(0);
  world.pass(5_000);
  const next = world.requestAndDeliver(1);
  expect([waiting, next].map(isAdmitted)).toEqual([true, false]);
});

describe("the leases that a client can lose", () => {
  it.each([
    [QUOTA, 1_000, 1],
    [QUOTA, 20, 1],
    [QUOTA, 1_000, 500],
    [{ limit: 1_000_000, window: "1m", threshold: 1 }, 100, 1],
    [{ limit: 1_000_000, window: "1m", threshold: 20 }, 100, 1],
  ])(
    "under %j, with a request every %i ms that costs %i, are at most a minute of its traffic",
    (rule, gapMs, cost) => {
      const { mostLeased } = send(rule, { requests: 3_000, gapMs, cost });
      expect(mostLeased).toBeGreaterThan(0);
      expect(mostLeased).toBeLessThanOrEqual((MINUTE / gapMs) * cost);
    },
  );

  it("are at most SLOW_LEASE for each isolate if the client is slower than that", () => {
    expect(send(QUOTA, { requests: 400, gapMs: 5_000, nodes: 4 }).mostLeased).toSatisfy(
      (leased) => leased > 0 && leased <= 4 * SLOW_LEASE,
    );
  });
});

it("a client needs twice as many requests after a lease that it did not use, and fewer again after one that it did", () => {
  const pace = new Pace(durationMs(MINUTE));
  let now = epochMs(1_700_000_000_000);
  /** Sends a burst until a lease is asked for, and `more` requests after that. Returns the length of the first part. */
  const sendBurst = (more: number): number => {
    let sent = 0;
    for (let lease = 0; lease === 0; sent += 1) {
      lease = pace.chooseLease([1], false, now);
      pace.record(1, now);
    }
    for (let extra = 0; extra < more; extra += 1) {
      pace.record(1, now);
    }
    pace.onReturn();
    now = epochMs(now + 600 * MINUTE);
    return sent;
  };
  expect([0, 0, 0, 0, 5, 5, 5, 5, 5].map(sendBurst)).toEqual([4, 8, 16, 32, 32, 16, 8, 4, 4]);
});

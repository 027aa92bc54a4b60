import { describe, expect, it } from "vitest";
import { WAIT_MAX } from "../../../../shared/isolate/timeouts.ts";
import { GRANT_TTL } from "../../../../shared/protocol/messages.ts";
import { epochMs } from "../../../../shared/time.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld } from "../../support/manual-world.ts";

const LIMIT = 1_000;
const DAY = 86_400_000;
const ALWAYS_LEASES = { leaseAfter: 0 };

/** A request waits 5 s for quota that a running request may still release. */
const AFTER_RESERVATION_WAIT_MS = 6_000;

/** Sends a request to isolate 1, while all messages of isolate 0 are lost. */
function requestElsewhere(world: ManualWorld, cost: number, waitMs = 3_000): boolean | undefined {
  const request = world.request(1, { cost });
  for (let passedMs = 0; passedMs < waitMs; passedMs += 20) {
    world.deliverInFlight(({ node }) => node.index === 1);
    world.tick(20);
  }
  return isAdmitted(request);
}

it("a grant to an evicted isolate counts in its own month, and not in the next", () => {
  const world = new ManualWorld({
    nodes: 2,
    clients: ALWAYS_LEASES,
    rules: readRules([{ limit: LIMIT, window: "month", threshold: 1 }]),
  });
  world.now = epochMs(Date.parse("2027-10-20T00:00Z"));
  world.requestAndDeliver(0, { cost: 1 });
  const granted = world.request(0, { cost: 599 });
  // The isolate is evicted before it can report that it has spent its grant.
  for (const _ of ["lease request", "reply"]) {
    world.deliverInFlight();
  }
  expect(isAdmitted(granted)).toBe(true);
  world.nodes[0]?.known.clear();
  // This needs the evicted isolate's lease, so the owner notices the eviction.
  expect(requestElsewhere(world, 400)).toBe(false);
  expect(world.count()).toBeGreaterThanOrEqual(600);

  world.tick(13 * DAY);
  expect(requestElsewhere(world, 500)).toBe(true);
  expect(world.count()).toBe(500);
  expect([requestElsewhere(world, 499), requestElsewhere(world, 1), requestElsewhere(world, 1)]).toEqual([
    true,
    true,
    false,
  ]);
});

it("the counter includes the lease of an evicted isolate before any request needs it", () => {
  const world = new ManualWorld({
    nodes: 1,
    rules: readRules([{ limit: LIMIT, window: "month", threshold: 1 }]),
  });
  world.now = epochMs(Date.parse("2027-10-20T00:00Z"));
  for (const _ of [1, 2]) {
    world.requestAndDeliver(0, { cost: 1 });
  }
  const leased = world.account().leases.totalLeased;
  expect(leased).toBeGreaterThan(0);
  world.nodes[0]?.known.clear();
  expect(world.count()).toBe(2);
  world.tick(DAY);
  expect(world.count()).toBe(2 + leased);
  world.tick(12 * DAY);
  expect(world.count()).toBe(0);
});

it("a block ends when the reservation of an evicted isolate stops counting", () => {
  const world = new ManualWorld({
    nodes: 2,
    rules: readRules([{ limit: LIMIT, window: "10s", threshold: 1, count: { status: [200] } }]),
  });
  expect(isAdmitted(world.requestAndDeliver(0, { cost: LIMIT }))).toBe(true);
  world.nodes[0]?.known.clear();
  // The reservation expires after one window, and counts for another.
  world.tick(14_500);
  expect(requestElsewhere(world, 1, AFTER_RESERVATION_WAIT_MS)).toBe(false);
  world.tick(500);
  expect(requestElsewhere(world, 1)).toBe(true);
});

it("a reservation that a lease request reports expires before the owner stops counting it", () => {
  expect(WAIT_MAX).toBeLessThanOrEqual(GRANT_TTL);
});

describe("a grant from the end of a month", () => {
  const MIDNIGHT = Date.parse("2027-11-01T00:00Z");
  const RULE = { limit: LIMIT, window: "month", threshold: 1, lease: 0, deadline: "10s" };

  /** Isolate 0 has been granted 600, and the reply is still on its way. */
  function grantBeforeMidnight(beforeMs: number, fields: object = {}) {
    const world = new ManualWorld({
      nodes: 2,
      clients: ALWAYS_LEASES,
      rules: readRules([{ ...RULE, ...fields }]),
    });
    world.now = epochMs(MIDNIGHT - 3_600_000);
    world.respond(world.requestAndDeliver(0), false);
    world.pass(3_600_000 - beforeMs);
    const request = world.request(0, { cost: 600 });
    world.deliverInFlight();
    return { world, request };
  }

  it("counts in its own month, even if its reply arrives in the next", () => {
    const { world, request } = grantBeforeMidnight(100);
    const replies = world.network.splice(0);
    world.tick(200);
    for (const reply of replies) {
      world.deliver(reply);
    }
    expect([isAdmitted(request), request.decidedAt > MIDNIGHT]).toEqual([true, true]);
    expect([requestElsewhere(world, LIMIT), requestElsewhere(world, 1)]).toEqual([true, false]);
  });

  it("counts in the next month, because a slow response is charged there", () => {
    const { world, request } = grantBeforeMidnight(100_000, { count: { status: [200] } });
    world.deliverInFlight();
    world.now = epochMs(MIDNIGHT + 1_000);
    expect(requestElsewhere(world, 401, AFTER_RESERVATION_WAIT_MS)).toBe(false);
    world.respond(request, true);
    world.pass(60_000);
    expect(world.count()).toBe(600);
  });

  describe.each([false, true])("(the owner restarts: %s)", (restarts) => {
    it.each([
      [20_000, {}, 0],
      [1, {}, 0],
      [150_000, { count: { status: [200] } }, 0],
      [149_000, { count: { status: [200] } }, 600],
    ])("made %i ms before the end under %j counts as %i in the next month", (beforeMs, fields, counted) => {
      const { world } = grantBeforeMidnight(beforeMs, fields);
      if (restarts) {
        world.kill();
      }
      world.now = epochMs(MIDNIGHT);
      expect(requestElsewhere(world, LIMIT - counted + 1)).toBe(false);
      expect(requestElsewhere(world, LIMIT - counted)).toBe(true);
    });
  });

  it("is not spent in the next month if it does not count there", () => {
    const { world, request } = grantBeforeMidnight(20_000);
    const { client, reply } = world.takeMessage("reply");
    // The reply is slow, and the request that waits for it is suspended until after midnight.
    client.sender.onReply(reply, epochMs(world.now + 9_000), 0.5);
    world.now = epochMs(MIDNIGHT);
    expect(isAdmitted(world.requestAndDeliver(1, { cost: LIMIT }))).toBe(true);
    world.pass(5_000);
    expect(isAdmitted(request)).toBe(false);
  });
});

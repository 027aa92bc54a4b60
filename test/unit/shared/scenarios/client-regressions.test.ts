/** Regression tests for what one client experiences, in the simulator. */
import { expect, it } from "vitest";
import { SET_SIZE } from "../../../../shared/isolate/clients/entry.ts";
import type { Decision } from "../../../../shared/isolate/decision.ts";
import type { CommandAction } from "../../../../shared/protocol/commands.ts";
import type { LeaseRequest } from "../../../../shared/protocol/messages.ts";
import { epochMs } from "../../../../shared/time.ts";
import type { Isolate } from "../../../../simulation/simulator/isolate.ts";
import { Observer } from "../../../../simulation/simulator/observer.ts";
import { builtInPlaces } from "../../../../simulation/simulator/places.ts";
import { CITY_PLACES } from "../../../../simulation/simulator/plan.ts";
import { World } from "../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";

const LONDON = CITY_PLACES.filter(({ code }) => code === "LHR");

type RecordedDecision = Decision & { readonly waitedMs: number; readonly retryInMs: number };

/** Creates a world with one isolate in London, which records each request's decision, wait and retry delay. */
function createLondonWorld(rules: readonly object[]) {
  const world = new World({ rules: readRules(rules), places: LONDON, random: seededRandom(1) });
  const isolate = world.createIsolate(0);
  isolate.listen();
  world.runUntil(world.scheduler.now + 1_000);
  const decisions: RecordedDecision[] = [];
  const request = (client = "ip=c", cost = 1) => {
    const sentAt = world.scheduler.now;
    isolate.request({ client, cost, rules: rules.map((_, index) => index) }, ({ decision }) => {
      if (decision === undefined) {
        throw new Error("the request was not decided");
      }
      const { now } = world.scheduler;
      decisions.push({ waitedMs: now - sentAt, retryInMs: decision.retryAt - isolate.now(), ...decision });
    });
  };
  /** Sends evenly spaced requests, and then waits a second for the last decisions. */
  const send = (count: number, everyMs: number) => {
    for (let sent = 0; sent < count; sent += 1) {
      request();
      world.runUntil(world.scheduler.now + everyMs);
    }
    world.runUntil(world.scheduler.now + 1_000);
  };
  return { world, isolate, decisions, request, send };
}

const countAllowed = (decisions: readonly RecordedDecision[]) =>
  decisions.filter((recorded) => recorded.admitted).length;
const getLongestWait = (decisions: readonly RecordedDecision[]) =>
  Math.max(...decisions.map(({ waitedMs }) => waitedMs));

it("while the owner is unreachable, no request waits longer than the rule's timeout", () => {
  const rule = { limit: 1_000, window: "1m", threshold: 1, deadline: "200ms", on_failure: "local" };
  const { world, decisions, send } = createLondonWorld([rule]);
  for (const { toOwner } of world.links) {
    toOwner.cut = true;
  }
  send(600, 3);
  expect(decisions).toHaveLength(600);
  expect(getLongestWait(decisions)).toBeLessThanOrEqual(201);
});

it("at four times a token bucket's rate, requests are rejected instead of waiting for a refill", () => {
  const rule = { algorithm: "token-bucket", limit: 1_000, window: "1m", burst: 20, threshold: 1 };
  const { decisions, send } = createLondonWorld([rule]);
  send(1_000, 15);
  expect(decisions).toHaveLength(1_000);
  expect(decisions.filter(({ degraded }) => degraded !== undefined)).toEqual([]);
  expect(getLongestWait(decisions)).toBeLessThan(500);
});

it("the first request over the limit bans the client, and its retry time is the end of the ban", () => {
  const rule = { limit: 10, window: "1m", threshold: 4, lease: "auto", block_for: "10m" };
  const { decisions, send } = createLondonWorld([rule]);
  send(300, 1_000);
  expect(countAllowed(decisions)).toBe(10);
  const first = decisions.find((recorded) => !recorded.admitted);
  expect(first?.retryInMs).toBeGreaterThan(599_000);
});

it("a rejection under one rule creates no owner for another rule that is below its threshold", () => {
  const { world, decisions, request } = createLondonWorld([
    { limit: 100, window: "1m", threshold: 50, spread: "off" },
    { limit: 1, window: "1m", threshold: 1 },
  ]);
  for (let client = 0; client < 10; client += 1) {
    for (let sent = 0; sent < 2; sent += 1) {
      request(`ip=${client}`);
    }
  }
  world.runUntil(world.scheduler.now + 5_000);
  expect(countAllowed(decisions)).toBe(10);
  expect(world.owners.size).toBe(10);
});

it("if two isolates compete for the last unit of two rules, exactly one request is allowed", () => {
  const rule = { limit: 1, window: "1m", threshold: 1 };
  const longer = { ...rule, window: "2m" };
  for (let client = 0; client < 20; client += 1) {
    const { world, decisions, request } = createLondonWorld([rule, longer]);
    const other = world.createIsolate(0);
    other.listen();
    request(`ip=${client}`);
    world.runUntil(world.scheduler.now + client / 2);
    let isOtherAllowed = false;
    other.request({ client: `ip=${client}`, cost: 1, rules: [0, 1] }, ({ decision }) => {
      isOtherAllowed = decision?.admitted === true;
    });
    world.runUntil(world.scheduler.now + 5_000);
    expect(countAllowed(decisions) + Number(isOtherAllowed)).toBe(1);
  }
});

it("the remaining quota is correct after requests that waited, and again after the window has passed", () => {
  const { world, decisions, send } = createLondonWorld([{ limit: 5, window: "1m", threshold: 1 }]);
  send(6, 1_000);
  const left = () => decisions.map(({ quotas }) => quotas[0]?.remaining);
  expect(left()).toEqual([4, 3, 2, 1, 0, 0]);
  world.runUntil(world.scheduler.now + 180_000);
  send(1, 0);
  expect(left().at(-1)).toBe(4);
});

it("a steady client causes no extra calls to the owner near the end of a fixed window", () => {
  const rule = { algorithm: "fixed-window", align: "clock", limit: 600, window: "1m", lease: "auto" };
  const { world, send } = createLondonWorld([{ ...rule, threshold: 4 }]);
  world.runUntil(Math.ceil(world.scheduler.now / 60_000) * 60_000);
  send(56, 1_000);
  expect(world.tally.calls).toBeLessThanOrEqual(6);
});

it("a token bucket is not refilled completely when its owner was unreachable for longer than a window", () => {
  const rule = { algorithm: "token-bucket", limit: 1, window: "1s", burst: 10, threshold: 1 };
  const { world, decisions, request } = createLondonWorld([rule]);
  for (let sent = 0; sent < 10; sent += 1) {
    request();
  }
  while (decisions.length < 10) {
    world.step();
  }
  for (const { toOwner } of world.links) {
    toOwner.cut = true;
  }
  world.runUntil(world.scheduler.now + 2_500);
  for (const { toOwner } of world.links) {
    toOwner.cut = false;
  }
  world.runUntil(world.scheduler.now + 2_500);
  for (let sent = 0; sent < 10; sent += 1) {
    request();
  }
  world.runUntil(world.scheduler.now + 1_000);
  expect([countAllowed(decisions), decisions.length]).toEqual([15, 20]);
});

/** Overrides the client's limit for `ms`, or removes the override with null. Then waits for the announcement. */
function setOverride(
  { world }: ReturnType<typeof createLondonWorld>,
  limit: number | null,
  ms: number,
): void {
  const until = epochMs(world.scheduler.now + ms);
  const action: CommandAction =
    limit === null ? { kind: "override", limit: null } : { kind: "override", limit, until };
  world.command(0, 0, "ip=c", action, () => {});
  world.runUntil(world.scheduler.now + 1_000);
}

it("a client that is over a lower override gets a retry time no later than its expiry, and is allowed then", () => {
  const scenario = createLondonWorld([{ limit: 10, window: "1m", threshold: 1 }]);
  setOverride(scenario, 2, 20_000);
  scenario.send(3, 0);
  expect(scenario.decisions.map((recorded) => recorded.admitted)).toEqual([true, true, false]);
  expect(scenario.decisions[2]?.retryInMs).toBeLessThanOrEqual(19_000);
  scenario.world.runUntil(scenario.world.scheduler.now + 18_000);
  scenario.send(9, 0);
  expect(countAllowed(scenario.decisions)).toBe(10);
});

it("a cost above a lower override is rejected only until the override expires", () => {
  const scenario = createLondonWorld([{ limit: 10, window: "1m", threshold: 4, lease: "auto" }]);
  const { world, decisions, request } = scenario;
  setOverride(scenario, 2, 10_000);
  for (const pauseMs of [10_000, 1_000]) {
    request("ip=c", 3);
    world.runUntil(world.scheduler.now + pauseMs);
  }
  expect(decisions.map((recorded) => recorded.admitted)).toEqual([false, true]);
  expect(getLongestWait(decisions)).toBeLessThan(100);
});

it("a cost that fits only under a higher override is allowed only until the override expires", () => {
  const scenario = createLondonWorld([{ limit: 2, window: "1m", threshold: 1 }]);
  const { world, decisions, request } = scenario;
  setOverride(scenario, 10, 10_000);
  for (const pauseMs of [10_000, 1_000]) {
    request("ip=c", 5);
    world.runUntil(world.scheduler.now + pauseMs);
  }
  expect(decisions.map((recorded) => recorded.admitted)).toEqual([true, false]);
});

it("after an override is removed, requests below the threshold are decided locally again", () => {
  const scenario = createLondonWorld([{ limit: 100, window: "1m", threshold: 8 }]);
  scenario.send(1, 0);
  setOverride(scenario, 200, 3_600_000);
  setOverride(scenario, null, 0);
  scenario.world.runUntil(scenario.world.scheduler.now + 180_000);
  // A disconnected isolate keeps a claim until it connects again.
  scenario.world.isolates[0]?.listen();
  scenario.world.runUntil(scenario.world.scheduler.now + 1_000);
  const { calls } = scenario.world.tally;
  scenario.send(7, 1_000);
  expect([countAllowed(scenario.decisions), scenario.world.tally.calls]).toEqual([8, calls]);
});

it("setting and removing a lower override does not refill a token bucket", () => {
  const rule = { algorithm: "token-bucket", limit: 10, window: "1m", threshold: 1 };
  const scenario = createLondonWorld([rule]);
  scenario.send(10, 0);
  setOverride(scenario, 1, 10_000);
  setOverride(scenario, null, 0);
  scenario.send(5, 0);
  expect(countAllowed(scenario.decisions)).toBe(10);
});

it("a client below the threshold that is reset and then banned is rejected", () => {
  const { world, decisions, send } = createLondonWorld([
    { limit: 10, window: "1m", threshold: 8, owners: 1 },
  ]);
  const command = (client: string, action: CommandAction): void => {
    world.command(0, 0, client, action, () => {});
    world.runUntil(world.scheduler.now + 1_000);
  };
  command("ip=c", { kind: "reset" });
  // A command for another client makes the shared owner scan its rows.
  command("ip=d", { kind: "reset" });
  command("ip=c", { kind: "block", until: epochMs(world.scheduler.now + 60_000) });
  send(2, 100);
  expect(countAllowed(decisions)).toBe(0);
});

it("thirty isolates that only use their local allowance stop soon after the limit is reached", () => {
  const places = builtInPlaces(30);
  const rules = readRules([{ limit: 60, window: "1m", threshold: 4 }]);
  const world = new World({ rules, places, random: seededRandom(3) });
  const isolates = places.map((_, place) => world.createIsolate(place, { table: { sets: 64 } }));
  let admitted = 0;
  for (let sent = 0; sent < 500; sent += 1) {
    for (const isolate of isolates) {
      isolate.listen();
    }
    isolates[(7 * sent) % 30]?.request({ client: "ip=c", rules: [0], cost: 1 }, ({ decision }) => {
      admitted += Number(decision?.admitted);
    });
    world.runUntil(world.scheduler.now + 100);
  }
  // Each isolate allows three requests before it contacts the owner. The guaranteed maximum is 60 + 29 × 5.
  expect(admitted).toBeGreaterThanOrEqual(60);
  expect(admitted).toBeLessThanOrEqual(125);
});

it("a banned client's request with a cost above 1 is allowed at its retry time, and causes no new ban", () => {
  const { world, decisions, request, send } = createLondonWorld([
    { limit: 4, window: "10m", threshold: 1, block_for: "1m" },
  ]);
  send(4, 60_000);
  send(1, 0);
  request("ip=c", 3);
  expect(countAllowed(decisions)).toBe(4);
  world.runUntil(world.scheduler.now + (decisions.at(-1)?.retryInMs ?? 0));
  request("ip=c", 3);
  world.runUntil(world.scheduler.now + 1_000);
  expect(decisions.at(-1)?.admitted).toBe(true);
});

it("if the first rule's owner is down, concurrent requests that wait for the second rule stay within the first limit", () => {
  const rule = { limit: 3, window: "1m", threshold: 1, on_failure: "local" };
  const { world, decisions, request } = createLondonWorld([rule, { ...rule, limit: 100 }]);
  const [first] = world.rules;
  world.drawCrash = ({ name }) => (name.startsWith(first?.ruleId ?? "") ? "before" : undefined);
  for (let sent = 0; sent < 6; sent += 1) {
    request();
  }
  world.runUntil(world.scheduler.now + 5_000);
  expect([countAllowed(decisions), decisions.length]).toEqual([3, 6]);
});

it("a client that was evicted from the client table gets no new local allowance while its earlier request waits", () => {
  const { world } = createLondonWorld([{ limit: 5, window: "1m", threshold: 3, grace: 0 }]);
  const [other] = world.isolates;
  const crowded = world.createIsolate(0, { table: { sets: 1 } });
  const leaseRequests: LeaseRequest[] = [];
  world.observer = new (class extends Observer {
    override onLeaseRequestSent(isolate: Isolate, leaseRequest: LeaseRequest): void {
      if (isolate === crowded && leaseRequest.key === world.hashers[0]?.hash("ip=c")) {
        leaseRequests.push(leaseRequest);
      }
    }
  })();
  const sendTo = (isolate: Isolate | undefined, client: string, cost: number): void => {
    isolate?.request({ client, cost, rules: [0] }, () => {});
  };
  sendTo(other, "ip=c", 3);
  for (const client of ["ip=c", ...Array.from({ length: 2 * SET_SIZE }, (_, index) => `ip=${index}`)]) {
    sendTo(crowded, client, 2);
  }
  world.runUntil(world.scheduler.now + 1_000);
  expect(leaseRequests).toEqual([]);
  // As far as the owner knows, two units remain.
  sendTo(crowded, "ip=c", 3);
  sendTo(crowded, "ip=c", 1);
  world.runUntil(world.scheduler.now + 1_000);
  expect(leaseRequests).toMatchObject([{ want: [3] }, { spent: 0, want: [1] }]);
});

/** Concurrency limits, checked against an independent count of the requests in flight. */
import { describe, expect, it } from "vitest";
import type { Client } from "../../../../shared/isolate/clients/client.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { after, between, durationMs, type EpochMs, epochMs, later } from "../../../../shared/time.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { createRules, isAdmitted, ManualWorld, type Request } from "../../support/manual-world.ts";

/** The one-way latency, in ms. */
const LATENCY_MS = 10;
const LIMIT = 3;
const HOLD_MAX = durationMs(30_000);

const createWorld = (nodes: number, fields: Partial<Rule> = {}): ManualWorld =>
  new ManualWorld({
    nodes,
    rules: createRules({
      limit: LIMIT,
      window: HOLD_MAX,
      threshold: 1,
      algorithm: "sliding-window",
      atOnce: true,
      ...fields,
    }),
  });

/** Restarts the owner. About half of the replies in flight are lost, and their lease requests are retried. */
function restartOwner(world: ManualWorld, random: () => number): void {
  world.kill();
  world.network = world.network.filter(({ kind }) => kind !== "reply" || random() < 0.5);
  const isInFlight = (client: Client): boolean =>
    world.network.some((message) => message.kind !== "announcement" && message.client === client);
  for (const node of world.nodes) {
    for (const client of node.known) {
      const { call } = client.sender;
      if (call !== undefined && !isInFlight(client)) {
        world.network.push({ kind: "lease-request", node, client, leaseRequest: call.request });
      }
    }
  }
}

/** Delivers the messages in flight, and advances the time by the latency. */
function step(world: ManualWorld): void {
  world.deliverInFlight();
  world.tick(LATENCY_MS);
}

describe("a concurrency limit of 3", () => {
  it("is never exceeded by 500 requests at four isolates, and nearly all of them get a slot", () => {
    const world = createWorld(4);
    const random = seededRandom(1);
    const inFlight = new Map<Request, EpochMs>();
    const requests: Request[] = [];
    let [max, idle, longest] = [0, 0, 0];
    while (requests.length < 500 || inFlight.size > 0) {
      if (requests.length < 500 && random() < 0.25) {
        requests.push(world.request(requests.length % 4));
      }
      step(world);
      for (const request of requests) {
        if (
          isAdmitted(request) === true &&
          request.decision?.reservedCharges !== undefined &&
          !inFlight.has(request)
        ) {
          inFlight.set(request, after(world.now, durationMs(Math.floor(100 * random()))));
        }
      }
      max = Math.max(max, inFlight.size);
      const isAnyWaiting = requests.some(({ decision }) => decision === undefined);
      idle = isAnyWaiting && inFlight.size < LIMIT ? idle + LATENCY_MS : 0;
      longest = Math.max(longest, idle);
      for (const [request, until] of inFlight) {
        if (until > world.now) {
          continue;
        }
        inFlight.delete(request);
        world.respond(request, 0);
      }
    }
    expect(max).toBe(LIMIT);
    expect(requests.filter((request) => isAdmitted(request)).length).toBeGreaterThan(480);
    // The owner revokes the slot, the isolate returns it, and the waiting request gets it.
    expect(longest).toBeLessThanOrEqual(10 * LATENCY_MS);
  });

  it("loses no waiting request and grants no slot twice if the owner restarts every half second", () => {
    const patient = { onFailure: "closed", deadline: durationMs(10_000) } as const;
    const world = createWorld(4, patient);
    const random = seededRandom(2);
    const inFlight = new Map<Request, EpochMs>();
    const requests: Request[] = [];
    let max = 0;
    const isAnyWaiting = (): boolean => requests.some(({ decision }) => decision === undefined);
    for (let steps = 1; requests.length < 300 || inFlight.size > 0 || isAnyWaiting(); steps += 1) {
      if (requests.length < 300 && random() < 0.5) {
        requests.push(world.request(requests.length % 4));
      }
      if (steps % 50 === 0) {
        restartOwner(world, random);
      }
      step(world);
      for (const request of requests) {
        if (request.decision?.reservedCharges !== undefined && !inFlight.has(request)) {
          inFlight.set(request, epochMs(world.now + 100 * random()));
        }
      }
      max = Math.max(max, inFlight.size);
      for (const [request, until] of inFlight) {
        if (until > world.now) {
          continue;
        }
        inFlight.delete(request);
        world.respond(request, 0);
      }
    }
    expect([max, requests.filter(isAdmitted).length]).toEqual([LIMIT, 300]);
  });

  it("passes a freed slot to another isolate within two round trips", () => {
    const world = createWorld(2);
    const [first, second, third] = [world.request(0), world.request(0), world.request(0)];
    for (let steps = 0; steps < 20; steps += 1) {
      step(world);
    }
    expect([first, second, third].map(isAdmitted)).toEqual([true, true, true]);
    const waiting = world.request(1);
    for (let steps = 0; steps < 100; steps += 1) {
      step(world);
    }
    expect(waiting.decision).toBeUndefined();
    world.respond(second, 0);
    const since = world.now;
    while (waiting.decision === undefined) {
      step(world);
    }
    expect(isAdmitted(waiting)).toBe(true);
    expect(between(since, world.now)).toBeLessThanOrEqual(4 * LATENCY_MS);
  });

  it("rejects a request that has waited for seconds, with a retry time of at most a second", () => {
    const world = createWorld(2);
    for (let times = 0; times < LIMIT; times += 1) {
      world.request(0);
    }
    for (let steps = 0; steps < 20; steps += 1) {
      step(world);
    }
    const [here, there] = [world.request(0), world.request(1)];
    for (let steps = 0; steps < 700; steps += 1) {
      step(world);
    }
    for (const { decision, decidedAt } of [here, there]) {
      expect(decision?.admitted).toBe(false);
      expect(between(decidedAt, decision?.retryAt ?? decidedAt)).toBeLessThanOrEqual(1_000);
    }
  });

  it.each([
    ["whose response never ends", false],
    ["whose isolate is evicted", true],
  ])("frees the slot of a request %s after hold_max", (_, isLost) => {
    const world = createWorld(2);
    const since = world.now;
    for (let times = 0; times < LIMIT; times += 1) {
      world.request(0);
    }
    for (let steps = 0; steps < 20; steps += 1) {
      step(world);
    }
    if (isLost) {
      world.nodes[0]?.known.clear();
    }
    let admittedAt = since;
    while (admittedAt === since && between(since, world.now) < 3 * HOLD_MAX) {
      const again = world.request(1);
      while (again.decision === undefined) {
        if (isLost) {
          world.network = world.network.filter(({ node }) => node.index === 1);
        }
        step(world);
      }
      if (isAdmitted(again) === true) {
        admittedAt = later(again.decidedAt, since);
      }
      for (let steps = 0; steps < 100; steps += 1) {
        step(world);
      }
    }
    expect(between(since, admittedAt)).toBeGreaterThan(HOLD_MAX - 1_000);
    expect(between(since, admittedAt)).toBeLessThan(HOLD_MAX + 3_000);
  });
});

it("a concurrency slot stays taken until hold_max, even after minutes without a message", () => {
  const world = createWorld(2, { limit: 1, window: durationMs(600_000) });
  const long = world.requestAndDeliver(0);
  expect(isAdmitted(long)).toBe(true);
  // No other request arrives for five minutes.
  world.tick(300_000);
  const other = world.request(1);
  for (let ms = 0; other.decision === undefined && ms < 20_000; ms += 100) {
    world.pass(100);
  }
  expect(isAdmitted(other)).toBe(false);
});

/** Regression tests for the bugs that the model checker has found in the core. */
import { expect, it } from "vitest";
import { RELEASE_TIMEOUT } from "../../../../shared/protocol/messages.ts";
import type { Rule } from "../../../../shared/rules/rule.ts";
import { after, durationMs } from "../../../../shared/time.ts";
import type { Action, WorldEvent } from "../../../../simulation/model-checker/events.ts";
import { ModelWorld } from "../../../../simulation/model-checker/model-world.ts";
import { CITY_PLACES } from "../../../../simulation/simulator/plan.ts";
import { START, World } from "../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";
import { isAdmitted, ManualWorld, ruleWith } from "../../support/manual-world.ts";

const HOUR_MS = 3_600_000;

/**
 * Returns whether each request is allowed under a limit of one per hour. The requests go to two isolates in different
 * cities.
 */
function listOutcomes(
  algorithm: string,
  requests: readonly (readonly [atMs: number, place: number])[],
): unknown[] {
  const rules = readRules([{ limit: 1, window: "1h", algorithm }]);
  const world = new World({ rules, places: CITY_PLACES.slice(0, 2), random: seededRandom(1) });
  const isolates = [world.createIsolate(0), world.createIsolate(1)];
  const sent = requests.map(([atMs, place]) => {
    world.runUntil(START + atMs);
    return isolates[place]?.request({ client: "ip=a", cost: 1, rules: [0] }, () => {});
  });
  world.runUntil(world.scheduler.now + 5_000);
  return sent.map((request) => request?.decision?.admitted);
}

it.each(["sliding-window", "token-bucket"])(
  "%s: a client's first request in a long window causes no rejection after that window",
  (algorithm) => {
    const overMs = HOUR_MS + 50;
    for (const place of [0, 1]) {
      expect(
        listOutcomes(algorithm, [
          [0, 0],
          [overMs, place],
        ]),
      ).toEqual([true, true]);
      // The isolate has just learned that the client is over its limit, and rejects it locally.
      expect(
        listOutcomes(algorithm, [
          [0, 0],
          [overMs - 3_000, place],
          [overMs, place],
        ]),
      ).toEqual([true, false, true]);
    }
  },
);

it("a first request in a long window counts from its grant, when its reply is late and its isolate is evicted", () => {
  const requests = [0, 1].map((isolate) => ({ isolate, cost: 1, rules: [0] }));
  const rules = [{ limit: 1, window: "10m", deadline: "2s" }];
  const world = new ModelWorld({
    rules,
    requests,
    pauses: 1,
    slow: true,
    faults: { late: 1, death: 1 },
  });
  const forgottenAt = START + 600_000;
  const next = (action: Action): WorldEvent | undefined =>
    world.events(() => [forgottenAt]).find((event) => event.action === action);
  const play = (...actions: readonly Action[]): void => {
    for (const action of actions) {
      world.play(next(action) as WorldEvent);
    }
  };
  play("request", "arrive", "pass", "arrive", "end");
  while (world.scheduler.now < forgottenAt) {
    world.play((next("arrive") ?? next("wake") ?? next("pass")) as WorldEvent);
  }
  play("request");
  while (world.requests[1]?.decision === undefined) {
    world.play((next("arrive") ?? next("wake") ?? next("pass")) as WorldEvent);
  }
  expect(world.requests.map(({ decision }) => decision?.admitted)).toEqual([true, true]);
  expect(world.violation).toBeUndefined();
});

/**
 * Creates three isolates under a rule with a window of one hour. Without announcements, no isolate is asked to report.
 */
const createHourlyWorld = (fields: Partial<Rule>, announces = false): ManualWorld =>
  new ManualWorld({
    nodes: 3,
    announces,
    rules: [
      ruleWith({
        window: durationMs(HOUR_MS),
        threshold: 1,
        lease: "auto",
        algorithm: "sliding-window",
        deadline: durationMs(2_000),
        ...fields,
      }),
    ],
  });

/** Sends a request. Returns whether it was allowed, and how long it waited. */
function sendAndTime(world: ManualWorld, at: number, cost = 1): readonly [boolean | undefined, number] {
  const [cameAt, request] = [world.now, world.requestAndDeliver(at, { cost })];
  world.pass(1_000);
  return [isAdmitted(request), request.decidedAt - cameAt];
}

it("under a high limit, the quota of an unreported first grant is free one window later", () => {
  const world = createHourlyWorld({ limit: 1_000 });
  world.requestAndDeliver(0);
  world.pass(1_500);
  world.requestAndDeliver(1, { cost: 998 });
  world.requestAndDeliver(1);
  world.pass(HOUR_MS - 1_500 - 1_000);
  expect(sendAndTime(world, 1)).toEqual([false, 0]);
  expect(sendAndTime(world, 2)).toEqual([true, 0]);
  // The next unit becomes free in 0.5 s, and the time of its use was reported.
  expect(sendAndTime(world, 1)).toEqual([false, 0]);
});

it("a token bucket that takes hours to refill refills from the moment of an unreported first grant", () => {
  const world = createHourlyWorld({ algorithm: "token-bucket", limit: 1, burst: 3 });
  world.requestAndDeliver(0, { cost: 3 });
  world.pass(2 * HOUR_MS + 1_000);
  world.requestAndDeliver(1, { cost: 2 });
  world.pass(HOUR_MS - 1_000);
  expect(sendAndTime(world, 2)).toEqual([true, 0]);
});

it("a request with a late reply is not rejected because its own grant has used up the limit", () => {
  const world = createHourlyWorld({ limit: 1 }, true);
  const late = world.request(0);
  world.deliver(world.takeMessage("lease-request"));
  const reply = world.takeMessage("reply");
  world.requestAndDeliver(1);
  world.tick(RELEASE_TIMEOUT);
  world.deliver(reply);
  world.deliverAll();
  expect(isAdmitted(late)).toBe(true);
});

it("returning a lost first grant does not remove a later request from the counter", () => {
  const world = createHourlyWorld({ limit: 2 });
  world.request(0);
  world.deliver(world.takeMessage("lease-request"));
  world.tick(HOUR_MS / 2);
  world.network = [];
  // The second request is rejected, and reports the first. Only then does a probe report that the lost grant was not
  // used.
  expect([world.requestAndDeliver(1), world.requestAndDeliver(1)].map(isAdmitted)).toEqual([true, false]);
  world.pass(HOUR_MS / 2 + 1_000);
  expect(sendAndTime(world, 2, 2)[0]).toBe(false);
});

it("one of two requests is allowed even if the first request reads its grant late", () => {
  const world = createHourlyWorld({ limit: 1 }, true);
  const requests = [world.request(0), world.request(0)];
  world.deliver(world.takeMessage("lease-request"));
  // Another request's context receives the reply, and sends the next lease request.
  const { client, node, reply } = world.takeMessage("reply");
  client.sender.onReply(reply, world.now, 0.5);
  world.send(node);
  world.deliver(world.takeMessage("lease-request"));
  world.now = after(world.now, RELEASE_TIMEOUT);
  world.pass(2_000);
  expect(requests.map(isAdmitted).sort()).toEqual([false, true]);
});

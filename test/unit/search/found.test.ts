/** What the search through small worlds found in the core. */
import { expect, it } from "vitest";
import { readRules } from "../../../loadtest/clients/rules.ts";
import type { Action, WorldEvent } from "../../../loadtest/search/events.ts";
import { SmallWorld } from "../../../loadtest/search/small-world.ts";
import { CITY_PLACES } from "../../../loadtest/simulator/plan.ts";
import { START, World } from "../../../loadtest/simulator/world.ts";
import { seededRandom } from "../../../loadtest/tools/random.ts";

const HOUR_MS = 3_600_000;

/** Whether each request is admitted under a limit of one an hour. Each comes at a time, ms, to one of two isolates in different cities. */
function admitted(
  algorithm: string,
  requests: readonly (readonly [atMs: number, place: number])[],
): unknown[] {
  const rules = readRules([{ limit: 1, window: "1h", algorithm }]);
  const world = new World({ rules, places: CITY_PLACES.slice(0, 2), random: seededRandom(1) });
  const isolates = [world.bear(0), world.bear(1)];
  const sent = requests.map(([atMs, place]) => {
    world.runUntil(START + atMs);
    return isolates[place]?.request({ client: "ip=a", cost: 1, rules: [0] }, () => {});
  });
  world.runUntil(world.agenda.now + 5_000);
  return sent.map((request) => request?.decision?.admitted);
}

it.each(["sliding-window", "token-bucket"])(
  "%s: a first request of a long window keeps nobody out once that window is over",
  (algorithm) => {
    const overMs = HOUR_MS + 50;
    for (const place of [0, 1]) {
      expect(
        admitted(algorithm, [
          [0, 0],
          [overMs, place],
        ]),
      ).toEqual([true, true]);
      // The isolate has just heard that the limit is full, and denies without asking.
      expect(
        admitted(algorithm, [
          [0, 0],
          [overMs - 3_000, place],
          [overMs, place],
        ]),
      ).toEqual([true, false, true]);
    }
  },
);

it.each([
  ["stops counting early by that delay, as the guarantees except", ["lose", "end"], "within 599600.0 ms"],
  ["counts in full once its isolate has reported", ["arrive", "end"], undefined],
] as const)("a request of a long window whose answer was late %s", (_, report, violated) => {
  const requests = [0, 1].map((isolate) => ({ isolate, cost: 1, rules: [0] }));
  const rules = [{ limit: 1, window: "10m", deadline: "2s" }];
  const world = new SmallWorld({ rules, requests, pauses: 1, faults: { late: 1, loss: 1, death: 1 } });
  const forgottenAt = START + 600_600;
  const next = (action: Action): WorldEvent | undefined =>
    world.events(() => [forgottenAt]).find((event) => event.action === action);
  const play = (...actions: readonly Action[]): void => {
    for (const action of actions) world.play(next(action) as WorldEvent);
  };
  play("request", "arrive", "pass", "arrive", ...report);
  while (world.agenda.now < forgottenAt)
    world.play((next("arrive") ?? next("wake") ?? next("pass")) as WorldEvent);
  play("request");
  while (world.requests[1]?.decision === undefined)
    world.play((next("arrive") ?? next("wake") ?? next("pass")) as WorldEvent);
  expect(world.requests.map(({ decision }) => decision?.admitted)).toEqual([true, true]);
  expect(world.violation?.text).toEqual(violated && expect.stringContaining(violated));
});

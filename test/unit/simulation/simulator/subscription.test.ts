/** How long simulated isolates stay subscribed to their hubs. */
import { expect, it } from "vitest";
import { CITY_PLACES } from "../../../../simulation/simulator/plan.ts";
import { runTrial } from "../../../../simulation/simulator/trial.ts";
import { World } from "../../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../../simulation/tools/random.ts";
import { readRules } from "../../../../simulation/tools/read-rules.ts";

it.each([
  { kind: "brief", isBrief: true, outcome: "ends" },
  { kind: "long", isBrief: false, outcome: "does not end" },
])("a $kind subscription $outcome within two seconds of a burst", ({ isBrief }) => {
  const rules = readRules([{ limit: 10_000, window: "1h", threshold: 1 }]);
  const world = new World({ rules, places: CITY_PLACES.slice(0, 1), random: seededRandom(1), isBrief });
  const isolate = world.createIsolate(0);
  for (let count = 0; count < 20; count += 1) {
    isolate.request({ client: "ip=a", cost: 1, rules: [0] }, () => {});
    world.runUntil(world.scheduler.now + 100);
  }
  expect(isolate.isConnected).toBe(true);
  world.runUntil(world.scheduler.now + 1_900);
  expect(isolate.isConnected).toBe(!isBrief);
});

it("draws brief subscriptions for every eighth seed, and counts those worlds", () => {
  const countWorlds = (seed: number): number =>
    runTrial({ seed, faults: [], brief: "drawn", limits: "credits" }).tally.briefWorlds;
  expect([6, 7, 8].map(countWorlds)).toEqual([0, 1, 0]);
});

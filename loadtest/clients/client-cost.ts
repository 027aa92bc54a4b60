/** Measures the calls and written rows that one client with a constant average rate causes in the simulator. */
import type { Rule } from "../../shared/rules/rule.ts";
import { World } from "../simulator/world.ts";
import { drawBelow, type Random, seededRandom } from "../tools/random.ts";
import { placesOf } from "./scenario.ts";
import { placeOf } from "./simulated-core.ts";

/** Each function draws the time to the next request, as a multiple of the average. */
export const SPACINGS = {
  /** A timer. */
  fixed: (): number => 1,
  /** A loop whose iterations take different times. */
  jittered: (random: Random): number => 0.5 + random(),
  /** Independent requests, which is a Poisson process. */
  random: (random: Random): number => -Math.log(1 - random()),
} as const;

export interface ClientTraffic {
  /** The average time between two requests. */
  readonly gapMs: number;
  readonly spacing: keyof typeof SPACINGS;
  /** Each request goes to a random one of this many isolates. */
  readonly isolates: number;
  readonly requests: number;
}

/** Averages per request. */
export interface ClientCost {
  readonly calls: number;
  readonly rowsWritten: number;
  readonly hubMessages: number;
  /** The fraction of requests that waited for an owner. */
  readonly waiting: number;
  readonly rejected: number;
}

/** Long enough for every isolate to report its usage and return its lease. */
const SETTLE_MS = 60_000;
const TABLE = { sets: 1_024, first: 16 };

/** Every request counts under all of the `rules`. */
export function measureClientCost(rules: readonly Rule[], traffic: ClientTraffic, seed = 1): ClientCost {
  const { gapMs, spacing, requests } = traffic;
  const random = seededRandom(seed);
  const world = new World({ rules, places: placesOf(traffic.isolates).map(placeOf), random });
  const isolates = world.places.map((_, place) => world.bear(place, { table: TABLE }));
  const arrival = { client: "ip=client", cost: 1, rules: rules.map((_, index) => index) };
  for (let sent = 0; sent < requests; sent += 1) {
    world.runUntil(world.agenda.now + gapMs * SPACINGS[spacing](random));
    // Requests from other clients keep the isolates connected to their hubs.
    for (const isolate of isolates) isolate.listen();
    isolates[drawBelow(random, isolates.length)]?.request(arrival, () => {});
  }
  world.runUntil(world.agenda.now + SETTLE_MS);
  const { calls, rowsWritten, announcements, waited, admitted } = world.tally;
  return {
    calls: calls / requests,
    rowsWritten: rowsWritten / requests,
    hubMessages: announcements / requests,
    waiting: waited / requests,
    rejected: 1 - admitted / requests,
  };
}

/**
 * Isolates are evicted one after another, as in repeated deployments, each after a few of a client's requests. Measures
 * how much of its limit the client can still use.
 */
import { setUpScenario } from "./client.ts";
import { WITH_LEASES } from "./rule-cases.ts";
import { assignPops, forSeeds, maxBy, type Row, type Scenario } from "./scenario.ts";
import type { OpenClientWorld } from "./world.ts";

export interface RepeatedEvictionOptions {
  readonly limit: number;
  readonly windowMs: number;
  readonly evictions: number;
  /** The time between an isolate's last response and its eviction. */
  readonly afterMs: number;
  readonly seed: number;
}

export interface RepeatedEvictionResult {
  /** The part of the limit that the client could not use within the window. */
  readonly lost: number;
  /** The requests that were allowed beyond the limit. */
  readonly overshoot: number;
}

/** The requests that each isolate decides before it is evicted. They are enough to earn a lease. */
const REQUESTS = 8;

export function runRepeatedEvictions(
  open: OpenClientWorld,
  options: RepeatedEvictionOptions,
): RepeatedEvictionResult {
  const { limit, windowMs, evictions, afterMs, seed } = options;
  const rules = [{ ...WITH_LEASES, window: `${windowMs / 1_000}s`, limit, threshold: 1 }];
  const { world, client } = setUpScenario(open, { rules, isolates: assignPops(2), seed });
  for (let eviction = 0; eviction < evictions; eviction += 1) {
    for (let n = 0; n < REQUESTS; n += 1) {
      client.sendAndWait(0);
    }
    world.runUntil(world.now + afterMs);
    world.evict(0);
  }
  while (client.sendAndWait(0).admitted) {}
  const admitted = client.admitted.length;
  return { lost: Math.max(0, limit - admitted), overshoot: Math.max(0, admitted - limit) };
}

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

export const REPEATED_EVICTIONS: Scenario = {
  description: `The most quota that a client loses after 1 / 3 / 10 evictions. Each isolate is evicted after ${REQUESTS} requests.`,
  seeds: 5,
  table: (open, seeds) =>
    [HOUR_MS, MINUTE_MS].flatMap((windowMs) =>
      [5, 10, 20, 100, 1_000].map((limit): Row => {
        const formatLosses = (afterMs: number): string =>
          [1, 3, 10]
            .filter((evictions) => REQUESTS * evictions <= limit)
            .map((evictions) =>
              maxBy(
                forSeeds(seeds, (seed) =>
                  runRepeatedEvictions(open, { limit, windowMs, evictions, afterMs, seed }),
                ),
                ({ lost }) => lost,
              ),
            )
            .join(" / ");
        return {
          window: windowMs === HOUR_MS ? "1 h" : "1 min",
          limit,
          "evicted at once": formatLosses(0),
          "1 s later": formatLosses(1_000),
          "5 s later": formatLosses(5_000),
        };
      }),
    ),
};

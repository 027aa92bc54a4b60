/**
 * A rejected client retries exactly at the time in Retry-After, and should then be allowed. That can fail if other
 * isolates have allowed requests that the owner does not know of yet.
 */
import type { Rule } from "../../shared/rules/rule.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";
import { drawBelow } from "../tools/random.ts";
import { setUpScenario } from "./client.ts";
import { assignPops, forSeeds, maxBy, percent, type Row, type Scenario } from "./scenario.ts";
import { ALGORITHMS, createRule } from "./window-boundaries.ts";
import type { OpenClientWorld } from "./world.ts";

export interface RetryOptions {
  /** One rule. */
  readonly rule: object;
  readonly isolates: readonly string[];
  /** Each request costs between 1 and this. */
  readonly maxCost: number;
  readonly seed: number;
}

export interface RetryResult {
  /** Whether the retry was allowed. */
  readonly admitted: boolean;
  /** How much earlier the retry would have fitted, according to an exact counter. */
  readonly lateMs: number;
}

export function runRetry(open: OpenClientWorld, options: RetryOptions): RetryResult {
  const { isolates, maxCost, seed } = options;
  const { world, rules, random, drawIsolate, client } = setUpScenario(open, {
    rules: [options.rule],
    isolates,
    seed,
  });
  const rule = rules[0] as Rule;
  for (;;) {
    const arrivedAt = world.now;
    const cost = 1 + drawBelow(random, Math.min(maxCost, getCapacity(rule)));
    const { admitted, retryAt } = client.sendAndWait(drawIsolate(), { cost });
    if (!admitted) {
      const fitsFrom = Math.max(world.now, client.fitsFrom(cost));
      world.runUntil(retryAt);
      const lateMs = world.now - fitsFrom;
      return { admitted: client.sendAndWait(drawIsolate(), { cost }).admitted, lateMs };
    }
    // On average, the client sends at four times the allowed rate.
    world.runUntil(arrivedAt + (rule.window / rule.limit / 2) * random());
  }
}

const LIMITS: readonly number[] = [1, 3, 5, 20, 60, 300];

export const RETRY_AFTER: Scenario = {
  description:
    "Retries at the time in Retry-After that are rejected again. Should be 0 with one isolate or a threshold of 1.",
  seeds: 20,
  table: (open, seeds) =>
    ALGORITHMS.flatMap((algorithm) =>
      [1, 3].flatMap((maxCost) =>
        [
          { isolates: 1, threshold: 4 },
          { isolates: 4, threshold: 1 },
          { isolates: 4, threshold: 4 },
          { isolates: 10, threshold: 4 },
        ].map(({ isolates, threshold }): Row => {
          const columns = LIMITS.map((limit) => {
            const rule = createRule(algorithm, limit, threshold);
            return forSeeds(seeds, (seed) =>
              runRetry(open, { rule, isolates: assignPops(isolates), maxCost, seed }),
            );
          });
          const formatRejected = (runs: readonly RetryResult[]): string =>
            percent(runs.filter(({ admitted }) => !admitted).length, runs.length);
          return {
            algorithm,
            costs: maxCost === 1 ? "1" : `1 to ${maxCost}`,
            isolates,
            threshold,
            ...Object.fromEntries(columns.map((runs, at) => [`limit ${LIMITS[at]}`, formatRejected(runs)])),
            "too late by at most": `${(maxBy(columns.flat(), ({ lateMs }) => lateMs) / 1_000).toFixed(1)} s`,
          };
        }),
      ),
    ),
};

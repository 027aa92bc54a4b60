/**
 * Clients that take Retry-After at its word: they come again just when they were told to, and are admitted. What is
 * admitted silently elsewhere cannot be known to who says it.
 */
import type { Rule } from "../../shared/rules/rule.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";
import { drawBelow } from "../tools/random.ts";
import { begin } from "./client.ts";
import { ALGORITHMS, ruleFor } from "./ends-of-windows.ts";
import { forSeeds, most, percent, placesOf, type Row, type Scenario } from "./scenario.ts";
import type { OpenClientWorld } from "./world.ts";

export interface RetryOptions {
  /** One rule. */
  readonly rule: object;
  readonly isolates: readonly string[];
  /** Requests cost 1 up to this. */
  readonly costMost: number;
  readonly seed: number;
}

export interface RetryFigures {
  /** At the first try after the time that the client was told. */
  readonly admitted: boolean;
  /** How much later that is than the request would have fitted by an exact count, ms. */
  readonly lateMs: number;
}

export function retryAfter(open: OpenClientWorld, options: RetryOptions): RetryFigures {
  const { isolates, costMost, seed } = options;
  const { world, rules, random, any, client } = begin(open, { rules: [options.rule], isolates, seed });
  const rule = rules[0] as Rule;
  for (;;) {
    const came = world.now;
    const cost = 1 + drawBelow(random, Math.min(costMost, getCapacity(rule)));
    const { admitted, retryAt } = client.ask(any(), { cost });
    if (!admitted) {
      const fitsFrom = Math.max(world.now, client.fitsFrom(cost));
      world.runUntil(retryAt);
      const lateMs = world.now - fitsFrom;
      return { admitted: client.ask(any(), { cost }).admitted, lateMs };
    }
    // Four times as fast as the limit allows.
    world.runUntil(came + (rule.window / rule.limit / 2) * random());
  }
}

const LIMITS: readonly number[] = [1, 3, 5, 20, 60, 300];

export const RETRY_AFTER: Scenario = {
  shows:
    "Clients that come again when they were told to, and are denied once more. Should be 0 with one isolate or threshold 1.",
  seeds: 20,
  table: (open, seeds) =>
    ALGORITHMS.flatMap((algorithm) =>
      [1, 3].flatMap((costMost) =>
        [
          { isolates: 1, threshold: 4 },
          { isolates: 4, threshold: 1 },
          { isolates: 4, threshold: 4 },
          { isolates: 10, threshold: 4 },
        ].map(({ isolates, threshold }): Row => {
          const columns = LIMITS.map((limit) => {
            const rule = ruleFor(algorithm, limit, threshold);
            return forSeeds(seeds, (seed) =>
              retryAfter(open, { rule, isolates: placesOf(isolates), costMost, seed }),
            );
          });
          const denied = (runs: readonly RetryFigures[]): string =>
            percent(runs.filter(({ admitted }) => !admitted).length, runs.length);
          return {
            algorithm,
            costs: costMost === 1 ? "1" : `1 to ${costMost}`,
            isolates,
            threshold,
            ...Object.fromEntries(columns.map((runs, at) => [`limit ${LIMITS[at]}`, denied(runs)])),
            "too late by at most": `${(most(columns.flat(), ({ lateMs }) => lateMs) / 1_000).toFixed(1)} s`,
          };
        }),
      ),
    ),
};

/** An attacker sends bursts to all isolates just before and after each window boundary. */
import type { Rule } from "../../shared/rules/rule.ts";
import { getExcessOverBound } from "./bound.ts";
import { DRAIN_MS, setUpScenario } from "./client.ts";
import { getLocalAllowance, WITH_LEASES } from "./rule-cases.ts";
import { assignPops, forSeeds, maxBy, type Row, type Scenario } from "./scenario.ts";
import type { OpenClientWorld } from "./world.ts";

export interface BoundaryOptions {
  /** One rule, with a limit and a threshold. */
  readonly rule: object;
  readonly isolates: readonly string[];
  /** The size of the burst at each isolate: its local allowance, or the whole limit. */
  readonly burst: "allowance" | "all";
  readonly seed: number;
  /** The number of boundaries to attack. The default is `BOUNDARY_COUNT`. */
  readonly boundaries?: number;
}

export const BOUNDARY_COUNT = 10;
/** The most time between a burst and its boundary. */
const CLOSE_MS = 60;

/** Returns how far the allowed cost exceeds the guaranteed maximum. It is at most 0 if the guarantee holds. */
export function attackWindowBoundaries(open: OpenClientWorld, options: BoundaryOptions): number {
  const { isolates, burst, seed, boundaries = BOUNDARY_COUNT } = options;
  const { world, rules, random, client } = setUpScenario(open, { rules: [options.rule], isolates, seed });
  const rule = rules[0] as Rule;
  const burstSize = burst === "allowance" ? getLocalAllowance(rule) : rule.limit;
  const next = Math.ceil(world.now / rule.window) + 1;
  for (let window = next; window < next + boundaries; window += 1) {
    for (const offsetMs of [-CLOSE_MS * random(), CLOSE_MS * random()]) {
      world.runUntil(window * rule.window + offsetMs);
      for (let at = 0; at < isolates.length; at += 1) {
        for (let n = 0; n < burstSize; n += 1) {
          client.send(at);
        }
      }
    }
  }
  world.runUntil(world.now + DRAIN_MS);
  return getExcessOverBound(rule, isolates.length, client.admitted);
}

export const ALGORITHMS = ["sliding-window", "fixed-window", "token-bucket"] as const;
const LIMITS: readonly number[] = [1, 3, 5, 20, 60];

export const createRule = (algorithm: string, limit: number, threshold: number): object => ({
  ...WITH_LEASES,
  window: "60s",
  align: "clock",
  algorithm,
  limit,
  threshold: Math.min(limit, threshold),
});

export const WINDOW_BOUNDARIES: Scenario = {
  description:
    "How far bursts at window boundaries exceed L + (k - 1)(T - 1 + N), by limit. No value should be above 0.",
  seeds: 6,
  table: (open, seeds) =>
    ALGORITHMS.flatMap((algorithm) =>
      [4, 1].flatMap((threshold) =>
        (threshold === 1 ? (["all"] as const) : (["allowance", "all"] as const)).flatMap((burst) =>
          [4, 10].map((isolates): Row => {
            const worst = LIMITS.map((limit) => {
              const rule = createRule(algorithm, limit, threshold);
              const above = forSeeds(seeds, (seed) =>
                attackWindowBoundaries(open, { rule, isolates: assignPops(isolates), burst, seed }),
              );
              return [`limit ${limit}`, Math.ceil(maxBy(above, (value) => value)) + 0];
            });
            return { algorithm, threshold, burst, isolates, ...Object.fromEntries(worst) };
          }),
        ),
      ),
    ),
};

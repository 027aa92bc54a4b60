/** The cluster's rules for a script, and their guaranteed maximum. */

import { getWindowBound } from "../../shared/rules/bounds/bound.ts";
import { getDefaultGrace } from "../../shared/rules/bounds/threshold.ts";
import type { RuleTable } from "../../shared/rules/parsing/rule-table.ts";
import { type Plan, type RuleSettings, type ScriptName, SOAK_LOGIN } from "./plans.ts";

/** How long a run may continue after its planned end, because of k6's startup time and long iterations. */
const MARGIN_SECONDS = 10;

/** Returns the rule as it would be written in wrangler.toml. */
const createRule = (plan: RuleSettings) => ({
  match: { path: plan.path, methods: [plan.method] },
  limit: plan.limit,
  window: `${plan.windowSeconds}s`,
  ...(plan.isDefault !== true && {
    threshold: plan.threshold,
    algorithm: plan.algorithm,
    grace: plan.grace ?? 0,
    // All clients have the same windows, so that a script knows how many a run touches.
    align: "clock",
  }),
  ...(plan.owners !== undefined && { owners: plan.owners }),
  // A slow machine must not trigger `on_failure`, to which the maximum does not apply.
  deadline: "10s",
});

/** Returns the script's rule, and for the soak test also its login rule. */
export const createRules = (name: ScriptName, plan: Plan): RuleTable => ({
  [name]: createRule(plan),
  ...(name === "soak" && { login: createRule(SOAK_LOGIN) }),
});

/** Returns the most windows that a run touches if it starts at `nowMs`. */
export function countTouchedWindows(plan: Plan, nowMs: number): number {
  const getWindow = (ms: number): number => Math.floor(ms / (1_000 * plan.windowSeconds));
  return getWindow(nowMs + 1_000 * (plan.seconds + MARGIN_SECONDS)) - getWindow(nowMs) + 1;
}

/** Returns the number of POPs that one client reaches. */
export const countSources = (plan: Plan, pops: number): number => Math.min(pops, plan.sources ?? pops);

/** Returns the guaranteed maximum for one client in one window. */
export const getBound = (plan: Plan, pops: number): number =>
  getWindowBound({
    ...plan,
    grace: plan.grace ? getDefaultGrace(plan.threshold) : 0,
    sources: countSources(plan, pops),
  });

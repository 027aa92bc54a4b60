/** The most requests that a rule can allow. */
import { getBucketBound, getWindowBound } from "../../shared/rules/bound.ts";
import type { Rule } from "../../shared/rules/rule.ts";

/** Returns the guaranteed maximum of allowed requests in one window, including the maximum overshoot. */
export function getMaxAllowedRequests(rule: Rule, sources: number): number {
  const { limit, burst, threshold, grace, algorithm, cost } = rule;
  const maxCost =
    algorithm === "token-bucket"
      ? getBucketBound({ limit, burst, threshold, grace, sources, windows: 1 })
      : getWindowBound({ limit, threshold, grace, sources });
  return Math.floor(maxCost / cost);
}

/**
 * Writes a data point to Analytics Engine for each claim. Only the owner does, so each claim appears once worldwide.
 */
import type { OwnerObserver } from "../../coordinator/plugin.ts";
import { type AnalyticsEnv, getDataset } from "../../platform/env.ts";
import { DataPointSampler } from "./logic/points.ts";

export function createClaimPointWriter(env: AnalyticsEnv): OwnerObserver {
  const dataset = getDataset(env);
  const sampler = new DataPointSampler();
  return {
    onAccountEvent({ event, rule, key, pop = "", counted }, now) {
      if (event !== "claim" || dataset === undefined) {
        return;
      }
      const point = sampler.sample({ event, rule, pop, how: "owner", cost: counted, key: () => key }, now);
      if (point !== undefined) {
        dataset.writeDataPoint(point);
      }
    },
  };
}

/** The Durable Object half of the metrics plug-in. */

import type { ObjectPlugin } from "../../coordinator/object-plugin.ts";
import { defineObjectPlugin, type HubHost } from "../../coordinator/plugin.ts";
import { createClaimPointWriter } from "./claim-points.ts";
import type { Cell, HistoryView } from "./logic/messages.ts";
import type { RegionMetrics } from "./logic/region-metrics.ts";
import { createMetricsHub } from "./metrics-hub.ts";

/** The methods that this plug-in adds to hubs. */
interface MetricsMethods {
  /** Receives an isolate's report. Returns the receipt once the report is stored. */
  report(frame: Uint8Array): Uint8Array;
  /** Returns the totals of this region's isolates. */
  metrics(): RegionMetrics;
  /**
   * Returns the region's history.
   * @param from Unix time in milliseconds
   * @param rule restricts the result to this rule
   */
  history(from: number, rule?: string): HistoryView;
  /**
   * Returns the decisions of one minute or hour, by POP and rule.
   * @param at the start of a minute or an hour
   */
  moment(at: number): readonly Cell[];
}

declare module "../../platform/object-methods.ts" {
  interface RegionHubMethods extends MetricsMethods {}
}

/**
 * Stores each region's counters and history, and writes claims to `ANALYTICS`. Pass it to `createKeyOwner` and
 * `createRegionHub`.
 */
export const metricsObjects: ObjectPlugin = /* @__PURE__ */ defineObjectPlugin({
  name: "metrics",
  observeOwner: createClaimPointWriter,
  extendHub: createMetricsHub satisfies (hub: HubHost) => MetricsMethods,
});

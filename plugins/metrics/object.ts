/** The Durable Object half of the metrics plug-in. */
import type { ObjectPlugin } from "../../coordinator/object-plugin.ts";
import { defineObjectPlugin } from "../../coordinator/plugin.ts";
import { createClaimPointWriter } from "./claim-points.ts";
import { createMetricsHub } from "./metrics-hub.ts";

/**
 * Stores each region's counters and history, and writes claims to `ANALYTICS`. Pass it to `createKeyOwner` and
 * `createRegionHub`.
 */
export const metricsObjects: ObjectPlugin = /* @__PURE__ */ defineObjectPlugin({
  name: "metrics",
  observeOwner: createClaimPointWriter,
  extendHub: createMetricsHub,
});

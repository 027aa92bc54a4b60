/** The Durable Object half of the dashboard plug-in. Hubs push live updates to open dashboards. */
import type { ObjectPlugin } from "../../coordinator/object-plugin.ts";
import { defineObjectPlugin, type HubExtension, type HubHost } from "../../coordinator/plugin.ts";
import { apiObjects } from "../api/object.ts";
import { createMetricsHub } from "../metrics/metrics-hub.ts";
import { metricsObjects } from "../metrics/object.ts";
import { DashboardSockets } from "./dashboard-sockets.ts";

function createDashboardHub(hub: HubHost): HubExtension {
  const { reports, hubHistory } = hub.use(createMetricsHub);
  const sockets = new DashboardSockets(hub, reports, hubHistory);
  return {
    acceptSocket: (query) => sockets.accept(query),
    getWatchNotice: () => sockets.watchNotice,
    onDelivered: (announcements) => sockets.pushAnnouncements(announcements),
    onChange: () => sockets.schedulePush(),
  };
}

/**
 * Sends live updates to dashboards, and includes `apiObjects` and `metricsObjects`. Pass it to
 * `createKeyOwner` and `createRegionHub`.
 */
export const dashboardObjects: ObjectPlugin = /* @__PURE__ */ defineObjectPlugin({
  name: "dashboard",
  requires: [metricsObjects, apiObjects],
  extendHub: createDashboardHub,
});

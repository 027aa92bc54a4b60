/** The Durable Object classes with all plug-ins. */
import {
  createKeyOwner,
  createRegionHub,
  type KeyOwnerClass,
  type RegionHubClass,
} from "../coordinator/compose.ts";
import { accuracyObjects } from "../plugins/accuracy/object.ts";
import { apiObjects } from "../plugins/api/object.ts";
import { dashboardObjects } from "../plugins/dashboard/object.ts";
import { metricsObjects } from "../plugins/metrics/object.ts";
import { usageObjects } from "../plugins/usage/object.ts";

const PLUGINS = [usageObjects, metricsObjects, accuracyObjects, apiObjects, dashboardObjects];

const FullKeyOwner: KeyOwnerClass = /* @__PURE__ */ createKeyOwner(PLUGINS);
const FullRegionHub: RegionHubClass = /* @__PURE__ */ createRegionHub(PLUGINS);

/** The Durable Object that holds a key's counter. It also serves as a hub if the Worker declares no `RegionHub`. */
export class KeyOwner extends FullKeyOwner {}

/** The Durable Object of a region. It relays announcements to the region's isolates, and collects their reports. */
export class RegionHub extends FullRegionHub {}

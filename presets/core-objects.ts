/** The Durable Object classes without plug-ins. */
import {
  createKeyOwner,
  createRegionHub,
  type KeyOwnerClass,
  type RegionHubClass,
} from "../coordinator/compose.ts";

const BaseKeyOwner: KeyOwnerClass = /* @__PURE__ */ createKeyOwner();
const BaseRegionHub: RegionHubClass = /* @__PURE__ */ createRegionHub();

/** The Durable Object that holds a key's counter. Use `createKeyOwner` to add plug-ins. */
class CoreKeyOwner extends BaseKeyOwner {}

/** The Durable Object that relays announcements to a region's isolates. Use `createRegionHub` to add plug-ins. */
class CoreRegionHub extends BaseRegionHub {}

export { CoreKeyOwner as KeyOwner, CoreRegionHub as RegionHub };

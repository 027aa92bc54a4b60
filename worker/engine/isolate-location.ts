/** Learns the POP and the region of a limiter's isolate from its requests. */

import type { ClientStore } from "../../shared/isolate/clients/clients.ts";
import { getRegion, type Region } from "../../shared/places/region.ts";
import { getCurrentPop, readLocation } from "./location.ts";
import { lacksLocation, reportLocationRules } from "./warnings/location-rules.ts";

export class IsolateLocation {
  /** The region whose hub this isolate listens to. */
  region: Region = getRegion(undefined, undefined);
  /** What `region` is based on: no request yet, only requests without a location, or a location. */
  basis: "no-request" | "no-location" | "location" = "no-request";
  #hasReportedLocationRules = false;
  readonly #clients: ClientStore;

  constructor(clients: ClientStore) {
    this.#clients = clients;
  }

  /** Reads a request's location. Call it only occasionally, because `request.cf` is expensive and an isolate never moves. */
  read(request: Request): void {
    const { continent, longitude } = readLocation(request);
    this.#clients.pop = getCurrentPop(request);

    if (!this.#hasReportedLocationRules && lacksLocation(request)) {
      this.#hasReportedLocationRules = true;
      reportLocationRules(this.#clients.rules);
    }

    if (this.basis !== "location") {
      this.basis = continent === undefined ? "no-location" : "location";
      this.region = getRegion(continent, longitude);
    }
  }
}

/** Sends an owner's announcements to the hubs of all regions. */

import type { Env } from "../platform/env.ts";
import { REGIONS } from "../shared/places/region.ts";
import { encodeAnnouncements } from "../shared/protocol/announcements.ts";
import type { Announcement } from "../shared/protocol/messages.ts";
import { LEASE_SCHEMA } from "../shared/protocol/schema.ts";

export class Announcer {
  readonly #env: Env;

  constructor(env: Env) {
    this.#env = env;
  }

  /**
   * Sends announcements to all hubs in parallel. Returns false if any hub missed them. A missed announcement
   * reduces accuracy, but never increases the maximum overshoot.
   */
  async announce(announcements: readonly Announcement[]): Promise<boolean> {
    const frame = encodeAnnouncements(announcements);
    const results = await Promise.allSettled(
      REGIONS.map((region) =>
        this.#env.REGION_HUB.getByName(region, { locationHint: region }).announce(frame),
      ),
    );
    return results.every((result) => result.status === "fulfilled" && result.value >= LEASE_SCHEMA);
  }
}

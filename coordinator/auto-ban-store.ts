/**
 * The tags of the clients with an automatic ban (`block_for`), which a hub keeps across a restart or hibernation.
 * Otherwise an isolate that connects afterwards would give a banned client its local allowance.
 *
 * A tag that is lost costs one local allowance in each such isolate. A tag that is out of date only adds a round trip.
 */

import type { RetainedAnnouncement } from "../shared/protocol/announcements.ts";
import { getListTag } from "../shared/protocol/manual-state.ts";
import type { EpochMs } from "../shared/time.ts";
import { ExpiringKeys } from "./expiring-keys.ts";
import type { Kv } from "./kv.ts";

export class AutoBanStore extends ExpiringKeys<number> {
  constructor(kv: Kv) {
    super(kv, "auto-bans");
  }

  /** Updates a client's tag from its newest announcement. Returns true if that announces a new ban. */
  record({ key, penalty, bannedUntil, released }: RetainedAnnouncement, now: EpochMs): boolean {
    const tag = getListTag(key);
    const isBanned = penalty !== undefined && bannedUntil > now;
    const isNew = isBanned && this.extend(tag, bannedUntil);
    // The end of a ban is not worth a write, but the erasure of a client is. That has `released`.
    if (!isBanned && ((this.getEnd(tag) ?? now) > now || released === true)) this.delete(tag);
    this.save(now);
    return isNew;
  }
}

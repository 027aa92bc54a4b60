/**
 * The claims that a hub keeps across a restart or hibernation, by key hash. Otherwise an isolate that connects afterwards
 * would give a claimed client its local allowance. They have a row of their own, so that they cannot displace bans.
 *
 * If a claim is lost, the client's samples make its owner announce it again.
 */
import type { HubFrame } from "../shared/hub/feed.ts";
import type { RetainedAnnouncement } from "../shared/protocol/announcements.ts";
import { between, type EpochMs, earlier } from "../shared/time.ts";
import { ExpiringKeys } from "./expiring-keys.ts";
import type { Kv } from "./kv.ts";

/** An idle hub stays in memory for this long, so a shorter claim needs no write. */
const HIBERNATES_AFTER_MS = 10_000;

export class ClaimStore extends ExpiringKeys<string> {
  constructor(kv: Kv) {
    super(kv, "claims");
  }

  /** Returns true if any announcement starts or renews a claim. The caller must then schedule a cleanup. */
  record(announcements: readonly RetainedAnnouncement[], now: EpochMs): boolean {
    const stored = announcements.filter(({ key, claimedUntil, allowanceSuspendedUntil, manual }) => {
      const end = earlier(claimedUntil, allowanceSuspendedUntil);
      // A listed client has no local allowance anyway (`list-store.ts`).
      return manual === undefined && between(now, end) > HIBERNATES_AFTER_MS && this.extend(key, end);
    });
    this.save(now);
    return stored.length > 0;
  }

  /** Adds the claims that the feed lacks to a connection's first frame, unless the isolate has read this feed before. */
  attachToFirstFrame(frames: readonly HubFrame[], knownFeed: string, now: EpochMs): readonly HubFrame[] {
    this.save(now);
    const [first, ...others] = frames;
    if (first === undefined || first.feed === knownFeed) return frames;
    const claims = this.listRestored(now).map((key) => [key, between(now, this.getEnd(key) ?? now)] as const);
    return claims.length === 0 ? frames : [{ ...first, claims }, ...others];
  }
}

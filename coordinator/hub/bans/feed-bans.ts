/**
 * Restores manual bans from the list to the feed, which a hub loses when it hibernates. The dashboard and the list of
 * claims read the feed. Isolates learn of bans from the tags in `list-store.ts`.
 *
 * A hub wakes up for almost every call on a low-traffic site, so it reads these bans only on demand.
 */
import type { Feed } from "../../../shared/hub/feed.ts";
import type { RetainedAnnouncement } from "../../../shared/protocol/announcements.ts";
import { type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import type { EntryRow, ListStore } from "./list-store.ts";

/** Restores the newest bans when the feed is first listed. */
export function restoreBansOnDemand(feed: Feed, lists: ListStore): void {
  feed.beforeList = (now) => {
    feed.beforeList = () => {};
    restore(feed, lists.readNewestBans(), now);
  };
}

/** Call this before the feed gets the announcements, so that it can ignore those that are older than their client's ban. */
export function restoreBansFor(
  feed: Feed,
  lists: ListStore,
  announcements: readonly RetainedAnnouncement[],
  now: EpochMs,
): void {
  const bans = announcements.flatMap((item) => (feed.has(item) ? [] : (lists.readBan(item) ?? [])));
  restore(feed, bans, now);
}

function restore(feed: Feed, bans: readonly EntryRow[], now: EpochMs): void {
  const announcements = bans.flatMap(({ ruleVersion, key, label, until, announced }) =>
    announced === undefined || until <= now
      ? []
      : {
          ruleVersion,
          key,
          label,
          ...announced,
          recall: [],
          bannedUntil: epochMs(until),
          claimedUntil: NEVER,
          overLimitUntil: NEVER,
          allowanceSuspendedUntil: NEVER,
        },
  );
  feed.restore(announcements, now);
}

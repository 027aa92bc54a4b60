/** Withholds announcements under a cutoff (`protocol/shedding.ts`). */
import { getClaimEnd, retainAnnouncement } from "../../protocol/announcements.ts";
import type { Announcement } from "../../protocol/messages.ts";
import { type Cutoff, isCutOff } from "../../protocol/shedding.ts";
import { after, type EpochMs, later } from "../../time.ts";
import type { Account, AnnouncedState } from "../account.ts";

/**
 * True if isolates can do without a claim, a block or an automatic ban, because they ask the owner until it has ended.
 * @param before the announced state before this announcement
 */
export function mayWithhold(
  { key, announced, leases }: Account,
  before: AnnouncedState,
  announcement: Announcement,
  cutoff: Cutoff | undefined,
  now: EpochMs,
): boolean {
  if (!isCutOff(key, cutoff)) {
    return false;
  }
  const endsCachedBlock =
    before.sentOverLimitUntil > later(now, announced.sentOverLimitUntil) ||
    before.bannedUntil > later(now, announced.bannedUntil);
  const bansLeaseHolder = announced.bannedUntil > later(now, before.bannedUntil) && leases.totalLeased > 0;
  const outlastsShedding = getClaimEnd(retainAnnouncement(announcement, now)) > after(now, cutoff.claimMs);
  return !endsCachedBlock && !bansLeaseHolder && !outlastsShedding;
}

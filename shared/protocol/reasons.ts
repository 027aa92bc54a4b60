/**
 * The reason of a ban or an override. It is part of the entry's `Stamp`, so it is stored and deleted with the entry. It can be
 * personal data, so it appears only in the lists and in an operator's inspection, and not in logs, other results or the frames for isolates.
 */
import type { Stamp, StoredEntry } from "./list-entries.ts";
import type { ManualState } from "./manual-state.ts";
import type { Announcement } from "./messages.ts";
import { isFromCode } from "./network-bans.ts";

export const REASON_MAX = 200;

/**
 * Returns a reason as it is stored. A reason often quotes a request, so an empty or a long one must not keep the client from
 * being banned. The cut does not split a surrogate pair.
 */
export const shortenReason = (reason: string | null | undefined): string | undefined =>
  typeof reason === "string" && reason.length > REASON_MAX
    ? `${reason.slice(0, REASON_MAX - 1).replace(/[\ud800-\udbff]$/, "")}…`
    : reason || undefined;

export function omitReason<Entry extends { readonly stamp?: Stamp | undefined }>(entry: Entry): Entry {
  if (entry.stamp?.reason === undefined) {
    return entry;
  }

  const { reason: _, ...stamp } = entry.stamp;
  return { ...entry, stamp };
}

/** Returns an announcement as isolates receive it. */
export function omitReasons(announcement: Announcement): Announcement {
  if (announcement.manual === undefined) {
    return announcement;
  }

  const { blocks, overrides } = announcement.manual;
  const manual: ManualState = {
    ...announcement.manual,
    ...(blocks && { blocks: omitReason(blocks) }),
    ...(overrides && { overrides: omitReason(overrides) }),
  };
  return { ...announcement, manual };
}

type Ban = Pick<StoredEntry, "until" | "stamp">;

/**
 * Returns the stamp of a ban that stays, because the requested one would not last longer. The requested reason fills in a
 * missing one. An operator who imports the same ban again can also correct its reason. Code cannot, because clients can
 * trigger its bans.
 */
export function adoptReason(kept: Ban, requested: Ban): Stamp | undefined {
  const reason = requested.stamp?.reason;
  if (reason === undefined || reason === kept.stamp?.reason) {
    return kept.stamp;
  }

  const isCorrection = requested.until === kept.until && !isFromCode(requested);
  if (kept.stamp?.reason !== undefined && !isCorrection) {
    return kept.stamp;
  }

  return kept.stamp ? { ...kept.stamp, reason } : requested.stamp;
}

/**
 * Encodes and decodes announcements (owner to hub) and feed frames (hub to isolate). Also converts
 * announcements to the form in which a hub retains them for later subscribers.
 */
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  later,
  NEVER,
} from "../time.ts";
import { type Decoded, decode, encodeEnvelope } from "./codec.ts";
import { type Announcement, announcementsSchema, type FeedFrame, feedSchema } from "./messages.ts";
import { LEASE_SCHEMA } from "./schema.ts";

export const encodeAnnouncements = (announcements: readonly Announcement[]): Uint8Array =>
  encodeEnvelope(LEASE_SCHEMA, announcements);
export const decodeAnnouncements = (bytes: unknown): Decoded<readonly Announcement[]> =>
  decode(announcementsSchema, bytes, LEASE_SCHEMA, LEASE_SCHEMA);

export const encodeFeed = (frame: FeedFrame): Uint8Array => encodeEnvelope(LEASE_SCHEMA, frame);
export const decodeFeed = (bytes: unknown): Decoded<FeedFrame> =>
  decode(feedSchema, bytes, LEASE_SCHEMA, LEASE_SCHEMA);

/**
 * An announcement whose durations are converted to timestamps on the hub's clock. NEVER stands for an absent
 * duration.
 */
export interface RetainedAnnouncement
  extends Omit<Announcement, "claimedMs" | "fullMs" | "barredMs" | "askFirstMs" | "overrideMs" | "issuedAt"> {
  readonly claimedUntil: EpochMs;
  readonly overLimitUntil: EpochMs;
  readonly bannedUntil: EpochMs;
  readonly allowanceSuspendedUntil: EpochMs;
  /** Missing if the announcement does not say when an override ends. */
  readonly overrideUntil?: EpochMs;
  /** How long the announcement took to reach the hub, as far as the two clocks agree. It can be negative. */
  readonly transitMs?: DurationMs;
}

export function retainAnnouncement(announcement: Announcement, now: EpochMs): RetainedAnnouncement {
  const { claimedMs, fullMs, barredMs, askFirstMs, overrideMs, issuedAt, ...rest } = announcement;
  const toDeadline = (ms: DurationMs = durationMs(0)): EpochMs => (ms > 0 ? after(now, ms) : NEVER);
  return {
    ...rest,
    claimedUntil: toDeadline(claimedMs),
    overLimitUntil: toDeadline(fullMs),
    bannedUntil: toDeadline(barredMs),
    allowanceSuspendedUntil: toDeadline(askFirstMs),
    ...(overrideMs !== undefined && { overrideUntil: toDeadline(overrideMs) }),
    ...(issuedAt !== undefined && { transitMs: between(issuedAt, now) }),
  };
}

/** Returns until when a claim or an automatic ban has to keep isolates from using the client's local allowance. */
export function getClaimEnd(item: RetainedAnnouncement): EpochMs {
  // A listed client has no local allowance anyway, and neither has one under an exact rule.
  const claimedUntil = item.manual ? NEVER : earlier(item.claimedUntil, item.allowanceSuspendedUntil);
  return later(claimedUntil, item.penalty ? item.bannedUntil : NEVER);
}

/** Converts a retained announcement back, with the durations that remain at `now`. */
export function restoreAnnouncement(retained: RetainedAnnouncement, now: EpochMs): Announcement {
  const {
    claimedUntil,
    overLimitUntil,
    bannedUntil,
    allowanceSuspendedUntil,
    overrideUntil,
    transitMs,
    ruleName: _ruleName,
    ...rest
  } = retained;
  // An isolate discards the whole frame if one of its numbers is not a safe integer.
  const clamp = (value: number): number => Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, value));
  const getRemainingMs = (until: EpochMs): DurationMs => durationMs(clamp(between(now, until)));
  return {
    ...rest,
    claimedMs: getRemainingMs(claimedUntil),
    fullMs: getRemainingMs(overLimitUntil) || undefined,
    barredMs: getRemainingMs(bannedUntil) || undefined,
    askFirstMs: getRemainingMs(allowanceSuspendedUntil) || undefined,
    ...(overrideUntil !== undefined && { overrideMs: getRemainingMs(overrideUntil) }),
    ...(transitMs !== undefined && { issuedAt: epochMs(clamp(now - transitMs)) }),
  };
}

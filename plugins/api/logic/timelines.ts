/**
 * The timelines of a region's hot clients: seen, claimed (or detected by a hub), moved to a restarted owner,
 * blocked, released. Timelines are built from announcements and from isolates' reports. They start empty when
 * the hub restarts.
 */
import { getTagDigits } from "../../../shared/keys/key.ts";

import type { RetainedAnnouncement } from "../../../shared/protocol/announcements.ts";
import { type EpochMs, later, NEVER } from "../../../shared/time.ts";
import type { TimelineEvent } from "../../metrics/logic/messages.ts";
import type { ReportedKey } from "../../metrics/logic/report.ts";

/**
 * The maximum number of clients with a timeline. As many again can be tracked as seen only. An event takes
 * about 60 bytes, and all events together take 2 MB.
 */
export const TIMELINES_MAX = 1_024;
export const TIMELINE_EVENTS_MAX = 32;

interface TimelineState {
  readonly events: TimelineEvent[];
  epoch: number;
  version: number;
  claimedUntil: EpochMs;
  blockedUntil: EpochMs;
}

const createTimeline = (seenEvent: TimelineEvent | undefined): TimelineState => ({
  events: seenEvent === undefined ? [] : [seenEvent],
  epoch: 0,
  version: -1,
  claimedUntil: NEVER,
  blockedUntil: NEVER,
});

export class Timelines {
  /** Keyed by rule version and tag. Least recently used first, because a Map keeps insertion order. */
  readonly #timelines = new Map<string, TimelineState>();
  /**
   * Clients without an announcement. There are many of them, so they have their own map and cannot evict a
   * timeline.
   */
  readonly #seen = new Map<string, TimelineEvent>();

  /** Records that an isolate reported the client. Only the first report creates an event. */
  recordSeen({ rule, tag }: Pick<ReportedKey, "rule" | "tag">, pop: string, now: EpochMs): void {
    const name = `${rule}.${tag}`;
    if (this.#timelines.has(name) || this.#seen.has(name)) {
      return;
    }
    this.#seen.set(name, { at: now, what: "seen", pop, epoch: 0, until: null });
    dropOldest(this.#seen);
  }

  /** Records an announcement, unless a newer one is known. */
  recordAnnouncement(announcement: RetainedAnnouncement, now: EpochMs): void {
    // An inspection is not an event in the client's history.
    if (announcement.passive) {
      return;
    }
    const timeline = this.#touch(`${announcement.ruleVersion}.${getTagDigits(announcement.key)}`);
    const isExpired = later(timeline.claimedUntil, timeline.blockedUntil) <= now;
    const { epoch, version } = announcement;
    if (!isExpired && (epoch < timeline.epoch || (epoch === timeline.epoch && version <= timeline.version))) {
      return;
    }
    const { claimedUntil } = announcement;
    const blockedUntil = later(announcement.overLimitUntil, announcement.bannedUntil);
    const pop = announcement.claimedBy ?? null;
    if (!isExpired && epoch > timeline.epoch && timeline.epoch > 0) {
      appendEvent(timeline, { at: now, what: "moved", pop, epoch, until: null });
    }
    if (claimedUntil > now && timeline.claimedUntil <= now) {
      appendEvent(timeline, {
        at: now,
        what: announcement.found ? "found" : "claimed",
        pop,
        epoch,
        until: claimedUntil,
      });
    }
    const wasBlocked = timeline.blockedUntil > now;
    if (blockedUntil > now && !wasBlocked) {
      appendEvent(timeline, { at: now, what: "blocked", pop: null, epoch, until: blockedUntil });
    }
    if (blockedUntil <= now && (wasBlocked || announcement.released === true)) {
      appendEvent(timeline, { at: now, what: "released", pop: null, epoch, until: null });
    }
    Object.assign(timeline, { epoch, version, claimedUntil, blockedUntil });
  }

  /** Deletes a client's timeline under all versions of its rule. */
  delete(tag: string): void {
    for (const map of [this.#timelines, this.#seen]) {
      for (const name of map.keys()) {
        if (name.endsWith(`.${tag}`)) {
          map.delete(name);
        }
      }
    }
  }

  /** @param tag the first 16 digits of the key's hash */
  getEvents(ruleVersion: string, tag: string): readonly TimelineEvent[] {
    const name = `${ruleVersion}.${tag}`;
    const seenEvent = this.#seen.get(name);
    return this.#timelines.get(name)?.events ?? (seenEvent === undefined ? [] : [seenEvent]);
  }

  #touch(name: string): TimelineState {
    const timeline = this.#timelines.get(name) ?? createTimeline(this.#seen.get(name));
    this.#seen.delete(name);
    this.#timelines.delete(name);
    this.#timelines.set(name, timeline);
    dropOldest(this.#timelines);
    return timeline;
  }

  get size(): number {
    return this.#timelines.size + this.#seen.size;
  }
}

function dropOldest(map: Map<string, unknown>): void {
  for (const oldest of map.keys()) {
    if (map.size <= TIMELINES_MAX) {
      break;
    }
    map.delete(oldest);
  }
}

/** Appends an event. The first event is never dropped, because it shows when the client first appeared. */
function appendEvent(timeline: TimelineState, event: TimelineEvent): void {
  timeline.events.push(event);
  if (timeline.events.length > TIMELINE_EVENTS_MAX) {
    timeline.events.splice(1, 1);
  }
}

/**
 * Sends a long claim or automatic ban again if an overloaded hub has refused it. After a burst, a rule sheds load for only a
 * few minutes (`shared/hub/announcement-load.ts`), and the hub has to know such a claim by then.
 *
 * After a flood, the rule sheds until its claims have ended, and sending them all again would prolong the overload. The owner
 * therefore first asks one of the hubs how long the rule sheds.
 */
import type { Env } from "../../platform/env.ts";
import { getHub } from "../../platform/hub.ts";
import { startTimer } from "../../platform/timer.ts";
import type { Region } from "../../shared/places/region.ts";
import {
  getClaimEnd,
  type RetainedAnnouncement,
  restoreAnnouncement,
  retainAnnouncement,
} from "../../shared/protocol/announcements.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import { CLAIM_MAX } from "../../shared/rules/bounds/lease-limits.ts";
import { between, type DurationMs, durationMs, type EpochMs, epochMs } from "../../shared/time.ts";

/** Owners wait until a burst is over, and spread their calls over a time that is shorter than any shedding. */
const DELAY_MIN: DurationMs = durationMs(5_000);
const DELAY_JITTER: DurationMs = durationMs(60_000);

/** An owner that many clients share keeps this many announcements, about 700 bytes each. */
const PENDING_MAX = 2_048;

interface Pending {
  readonly item: RetainedAnnouncement;
  /** The hubs that have refused it. Empty while the first calls are in flight. */
  regions: readonly Region[];
}

type Send = (region: Region, announcements: readonly Announcement[]) => unknown;

const getName = ({ ruleVersion, key }: Pick<Announcement, "ruleVersion" | "key">): string =>
  `${ruleVersion}.${key}`;

export class RefusedAnnouncements {
  readonly #env: Env;
  readonly #send: Send;
  /** Only a key's latest announcement is kept, because an older one could bring back a ban that has been lifted. */
  readonly #pending = new Map<string, Pending>();
  #isScheduled = false;

  constructor(env: Env, send: Send) {
    this.#env = env;
    this.#send = send;
  }

  /** Call it for all announcements as they are sent. Call the result with the hubs that were overloaded, even with none. */
  track(announcements: readonly Announcement[], now: EpochMs): (regions: readonly Region[]) => void {
    const tracked = announcements.flatMap((announcement): Pending | [] => {
      const item = retainAnnouncement(announcement, now);
      this.#pending.delete(getName(item));
      const isShort = between(now, getClaimEnd(item)) <= CLAIM_MAX;
      if (isShort || this.#pending.size >= PENDING_MAX) {
        return [];
      }
      const pending = { item, regions: [] };
      this.#pending.set(getName(item), pending);
      return pending;
    });

    return (regions) => {
      for (const pending of tracked) {
        if (regions.length === 0) {
          this.#take(pending);
        } else {
          pending.regions = regions;
        }
      }

      if (this.#isScheduled || regions.length === 0 || tracked.length === 0) {
        return;
      }
      this.#isScheduled = true;
      startTimer(() => void this.#resend(), DELAY_MIN + Math.random() * DELAY_JITTER);
    };
  }

  /** Removes a pending announcement. Returns false if a newer one has replaced it. */
  #take(pending: Pending): boolean {
    const name = getName(pending.item);
    return this.#pending.get(name) === pending && this.#pending.delete(name);
  }

  async #resend(): Promise<void> {
    this.#isScheduled = false;
    const refused = [...this.#pending.values()].filter(({ regions }) => regions.length > 0);
    const regions = [...new Set(refused.flatMap((pending) => pending.regions))];
    const ruleVersions = [...new Set(refused.map(({ item }) => item.ruleVersion))];
    const asked = regions[Math.floor(Math.random() * regions.length)];
    if (asked === undefined) {
      return;
    }

    const ask = async () => getHub(this.#env, asked).getSheddingMs(ruleVersions);
    // If the call fails, nothing is sent again. A hub that is still overloaded must get no more calls.
    const sheddingMs = await ask().catch(() => undefined);

    // Send only the claims that outlast their rule's shedding.
    const now = epochMs(Date.now());
    const isNeeded = ({ item }: Pending): boolean =>
      between(now, getClaimEnd(item)) > (sheddingMs?.[ruleVersions.indexOf(item.ruleVersion)] ?? Infinity);
    const due = refused.filter((pending) => this.#take(pending) && isNeeded(pending));
    for (const region of regions) {
      const announcements = due
        .filter((pending) => pending.regions.includes(region))
        .map(({ item }) => ({ ...restoreAnnouncement(item, now), ruleName: item.ruleName, recall: [] }));
      if (announcements.length > 0) {
        this.#send(region, announcements);
      }
    }
  }
}

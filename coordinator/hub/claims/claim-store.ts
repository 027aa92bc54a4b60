/**
 * A hub's claims and automatic bans, and the rules that shed load (`shared/protocol/shedding.ts`). The hub keeps them across
 * a restart or hibernation. Otherwise an isolate that connects afterwards would give a claimed client its local allowance.
 *
 * If a claim does not reach the hub, the client's samples make its owner announce it again.
 */
import { Budget } from "../../../shared/budget.ts";
import { ClaimSet, UNKNOWN_RULE } from "../../../shared/claim-set.ts";
import { AnnouncementLoad } from "../../../shared/hub/announcement-load.ts";
import { getClaimEnd, type RetainedAnnouncement } from "../../../shared/protocol/announcements.ts";
import { getListTag } from "../../../shared/protocol/manual-state.ts";
import type { Announcement } from "../../../shared/protocol/messages.ts";
import {
  type AssumedShedding,
  CUTOFF_STEP,
  type Cutoff,
  type Shedding,
} from "../../../shared/protocol/shedding.ts";
import { encodeTags, toClaimEntry } from "../../../shared/protocol/tag-table.ts";
import { after, between, type DurationMs, durationMs, type EpochMs, later } from "../../../shared/time.ts";
import type { Kv } from "../../kv.ts";
import { ClaimRows, TAG_DIGITS } from "./claim-rows.ts";

/** The most claims under all rules. They take 64 KiB in a frame, and 350 kB in the row. */
export const CLAIMS_MAX = 8_192;

/** The row is written at once this many times, and then once per WRITE_INTERVAL. */
export const WRITE_BURST = 16;
export const WRITE_INTERVAL: DurationMs = durationMs(1_000);

/** An idle hub stays in memory for this long, so a shorter claim needs no write. */
const HIBERNATES_AFTER_MS = 10_000;

/** Each announcement gives a slightly different end, because it states a duration. */
const SAME_END_MS = 250;

/** An encoded table is reused for this long. Its claims then end that much later in the isolate. */
const TABLE_REUSE_MS = 1_000;

/** An announcement with these fields concerns no client, and does not count as load. */
const NO_CLIENT = {
  key: "0".repeat(32),
  epoch: 0,
  claimedMs: durationMs(0),
  recall: [],
  imported: true,
} as const;

/** Simulations lower these limits, so that a few clients reach them. */
export interface HubLimits {
  readonly claims?: number;
  readonly announcementsPerSecond?: number;
}

export class ClaimStore {
  readonly #rows: ClaimRows;
  readonly #claims: ClaimSet<string>;
  readonly #load: AnnouncementLoad;
  readonly #writes = new Budget(WRITE_BURST, 1_000 / WRITE_INTERVAL);
  #table: { readonly at: EpochMs; readonly bytes: Uint8Array } | undefined;
  /** The end of each rule's shedding, as the connected isolates know it. */
  readonly #sentEnds = new Map<string, EpochMs>();
  /** True if the row has yet to be written. */
  isChanged = false;

  constructor(kv: Kv, { claims = CLAIMS_MAX, announcementsPerSecond }: HubLimits = {}) {
    this.#rows = new ClaimRows(kv);
    this.#claims = new ClaimSet(claims);
    this.#load = new AnnouncementLoad(announcementsPerSecond);
    this.#rows.read(this.#claims);
    for (const [ruleVersion, { shedsUntil }] of this.#claims.rules) {
      this.#sentEnds.set(ruleVersion, shedsUntil);
    }
  }

  /** Applies a client's newest announcement, without a write. Returns an announcement for the other hubs if a cutoff starts. */
  record(item: RetainedAnnouncement, now: EpochMs): Announcement | undefined {
    this.setRuleName(item.ruleVersion, item.ruleName);
    this.#recordClaim(item, now);
    // Shed under another hub's cutoff too. The claims that it withholds do not reach this hub either.
    this.#coverCutoff(item.ruleVersion, item.cutoff, now);

    const busiest = this.#load.record(item, now);
    if (busiest === undefined) {
      return undefined;
    }
    const coveredUntil = this.#claims.getSheddingEnd(busiest);
    this.#coverCutoff(busiest, this.#load.cutoffs.get(busiest, now), now);
    this.#sentEnds.delete(busiest);
    const cutoff = this.#load.cutoffs.get(busiest, now) as Cutoff;

    // Announce only a new cutoff. Owners' announcements keep the other hubs within a step of a running one.
    if (coveredUntil >= after(after(now, cutoff.forMs), cutoff.claimMs)) {
      return undefined;
    }
    return this.#buildAnnouncement(busiest, cutoff, now);
  }

  /** Sheds for a cutoff that an isolate has assumed. Returns an announcement for the other hubs if the shedding grows. */
  recordAssumed([ruleVersion, forMs, ruleName]: AssumedShedding, now: EpochMs): Announcement | undefined {
    const isUncovered = this.#claims.getSheddingEnd(ruleVersion) < after(now, forMs);
    if (!isUncovered) {
      return undefined;
    }

    // The cutoff itself may have ended. Only the claims that it has withheld matter here.
    const cutoff = { forMs: durationMs(0), claimMs: forMs };
    this.setRuleName(ruleVersion, ruleName);
    this.#coverCutoff(ruleVersion, cutoff, now);
    return this.#buildAnnouncement(ruleVersion, cutoff, now);
  }

  #buildAnnouncement(ruleVersion: string, cutoff: Cutoff, now: EpochMs): Announcement {
    return { ...NO_CLIENT, ruleVersion, ruleName: this.getRuleName(ruleVersion), version: now, cutoff };
  }

  getRuleName(ruleVersion: string): string | undefined {
    return this.#rows.ruleNames.get(ruleVersion);
  }

  setRuleName(ruleVersion: string, name: string | undefined): void {
    const { ruleNames } = this.#rows;
    // Start over if there are too many names. Each window that a call passes is a rule, so their number has no other bound.
    if (ruleNames.size > CLAIMS_MAX) {
      ruleNames.clear();
    }
    if (name !== undefined) {
      ruleNames.set(ruleVersion, name);
    }
  }

  #recordClaim(item: RetainedAnnouncement, now: EpochMs): void {
    const { ruleVersion, key, released } = item;
    const claims = this.#claims;
    const known = claims.getEnd(ruleVersion, key);
    const end = getClaimEnd(item);
    // Keep the longer claim, because an entry in the list can end before the client's claim does.
    if (item.manual !== undefined && end < known && !released) {
      return;
    }

    // The announcement replaces a stored claim whose rule is unknown.
    for (const name of [key, key.slice(0, TAG_DIGITS)]) {
      if (claims.rules.get(UNKNOWN_RULE)?.ends.delete(name)) {
        this.isChanged = true;
      }
    }

    // Even a short automatic ban has to outlast a restart, such as that of a deployment.
    this.isChanged ||= item.penalty !== undefined && between(now, end) <= HIBERNATES_AFTER_MS;
    // The end of a claim is not worth a write, but the erasure of a client is. That has `released`.
    const isErased = released === true && known > 0 && end <= now;
    const hasSameEnd = Math.abs(between(later(now, known), later(now, end))) <= SAME_END_MS;
    if (hasSameEnd && !isErased) {
      return;
    }

    this.isChanged ||= isErased || between(now, later(known, end)) > HIBERNATES_AFTER_MS;
    claims.set(ruleVersion, key, end, now);
    this.#table = undefined;
  }

  #coverCutoff(ruleVersion: string, cutoff: Cutoff | undefined, now: EpochMs): void {
    // One more step allows for the time that messages take, and for a hub whose cutoff is a step ahead.
    if (cutoff !== undefined) {
      this.shed(ruleVersion, durationMs(cutoff.forMs + cutoff.claimMs + CUTOFF_STEP), now);
    }
  }

  /** Makes a rule shed for at least this long. The end moves in steps, because each move costs a write and a frame. */
  shed(ruleVersion: string, forMs: DurationMs, now: EpochMs, stepMs: DurationMs = CUTOFF_STEP): void {
    const until = after(now, forMs);
    if (this.#claims.getSheddingEnd(ruleVersion) < until) {
      this.#claims.shed(ruleVersion, after(until, stepMs));
    }
  }

  listShedding(now: EpochMs): readonly Shedding[] {
    return [...this.#claims.rules].flatMap(([ruleVersion, { shedsUntil }]) =>
      shedsUntil > now
        ? { ruleVersion, forMs: between(now, shedsUntil), cutoff: this.#load.cutoffs.get(ruleVersion, now) }
        : [],
    );
  }

  /** Returns the shedding that has begun or grown since the last call. Send it to all isolates, and then `save`. */
  takeNewShedding(now: EpochMs): readonly Shedding[] {
    const added = this.listShedding(now).filter(
      ({ ruleVersion, forMs }) => this.#sentEnds.get(ruleVersion) !== after(now, forMs),
    );
    for (const { ruleVersion, forMs } of added) {
      this.#sentEnds.set(ruleVersion, after(now, forMs));
    }
    this.isChanged ||= added.length > 0;
    return added;
  }

  /** Returns the key hash and the remaining time of each claim. */
  list(now: EpochMs): readonly (readonly [key: string, ms: DurationMs])[] {
    const claims: [string, DurationMs][] = [];
    for (const { ends } of this.#claims.rules.values()) {
      ends.forEach((end, key) => {
        if (end > now) {
          claims.push([key, between(now, end)]);
        }
      });
    }
    return claims;
  }

  getTable(now: EpochMs): Uint8Array {
    if (this.#table === undefined || Math.abs(between(this.#table.at, now)) > TABLE_REUSE_MS) {
      const entries = this.list(now).map(([key, ms]) => toClaimEntry(getListTag(key), ms));
      this.#table = { at: now, bytes: encodeTags(entries) };
    }
    return this.#table.bytes;
  }

  /** Writes the row if it has changed, and if the budget allows. */
  save(now: EpochMs): void {
    if (!this.isChanged || !this.#writes.take(now)) {
      return;
    }
    this.isChanged = false;
    this.#claims.deleteExpired(now);
    this.#rows.write(this.#claims);
  }

  /** Deletes the claims that have ended. Returns true if the row may still exist. */
  deleteExpired(now: EpochMs): boolean {
    if (this.#claims.deleteExpired(now)) {
      this.isChanged = true;
    }
    this.save(now);
    return this.#claims.rules.size > 0 || this.isChanged;
  }
}

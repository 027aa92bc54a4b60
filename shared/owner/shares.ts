/** Each isolate's share: its reported spending, and the credit that it holds. And the turns that callers hold by name. */

import { type Ask, RECALL_MAX } from "../protocol/messages.ts";
import { isolateOf } from "../protocol/policy.ts";
import { ANSWER_MAX } from "../rules/answers.ts";
import { SOURCES_MAX } from "../rules/rule-schema.ts";
import type { Spending } from "../spending.ts";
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
import { Turns } from "./turns.ts";

/**
 * How long a message can be under way. An Ask lives in its sender's `waitUntil`, which ends about 30 s
 * after the response; a source silent for longer than this can no longer repeat an old Ask.
 */
export const MESSAGE_LIFE_MAX: DurationMs = durationMs(60_000);

/**
 * During a recall the owner looks this often whether isolates have used up their time to answer. More time than this between two looks
 * means that the owner itself stood still and heard nobody, so the rest does not count against the isolates.
 */
export const RECALL_LOOK: DurationMs = durationMs(200);

/** Sources an account lists at most, however fast they come: 4,096 × ~60 bytes fits a storage row of 2 MB with room. */
export const SOURCES_HARD_MAX = 4_096;

export interface GrantedCost extends Spending {
  /** The part that comes back if another rule denies its request. Not stored: after a restart it counts as spent, unless it is a place. */
  readonly open?: number;
}

export interface Share {
  seq: number;
  /** Cost admitted there, as far as it has told. */
  spent: number;
  /** Lent and, as far as the owner knows, not spent. It counts until the isolate says what became of it. */
  unused: number;
  /** Granted to requests that waited: spent by now, or about to be. */
  paid: GrantedCost | undefined;
  /** The isolate may spend none of it later. */
  until: EpochMs;
  seenAt: EpochMs;
  /**
   * When it was asked to return what it holds, and as much later as the owner stood still; NEVER if it was not, or has answered. Not
   * stored.
   */
  recalledAt: EpochMs;
  /** The isolate knows that others wait for the credit it keeps, and reports by itself when that is spent or freed. Not stored. */
  isTelling: boolean;
  /** How long after a grant it let the request in that was granted, by its last report: about the way there and back. Not stored. */
  lateMs: DurationMs;
  /** The isolate did not answer a recall: its credit counts as spent until it does. Not stored. */
  isLost: boolean;
}

export class Shares {
  readonly all: Map<string, Share> = new Map();
  /** Until then an isolate that is not listed may be one that was folded: it says itself what the owner knew of it. */
  foldedUntil: EpochMs = NEVER;
  /** When somebody last needed what others hold. Not stored. */
  neededAt: EpochMs = NEVER;
  readonly turns: Turns = new Turns();
  #lookedAt: EpochMs = NEVER;

  /** Spending that an Ask reports for the first time. */
  unheard({ source, spent, confirmed }: Ask, now: EpochMs): number {
    const known = this.all.get(source)?.spent ?? (this.foldedUntil > now ? confirmed : 0);
    return Math.max(0, spent - known);
  }

  /** All that isolates may spend, or may have spent since they last told, and what turns hold. */
  unreported(now: EpochMs): Spending[] {
    const found: Spending[] = this.turns.spent(now);
    let anyMoment = 0;
    const add = (cost: number, lastAt: EpochMs): void => {
      if (lastAt >= now) anyMoment += cost;
      else if (cost > 0) found.push({ at: lastAt, cost });
    };
    for (const share of this.all.values()) {
      const { unused, paid } = share;
      const last = lastMoment(share);
      add(unused, last);
      // A grant is on its way, or kept while its request waits for another rule or its answer: for so long it may be spent at any moment.
      if (paid !== undefined) add(paid.cost, isTakenForSpent(share) ? paid.at : after(last, ANSWER_MAX));
    }
    if (anyMoment > 0) found.push({ at: now, cost: anyMoment });
    return found;
  }

  /**
   * What of that counts as spent: granted, from the time of the grant, or held by an isolate that does not answer. The rest can come back.
   * @param withOpen whether that counts, too, which another rule or an answer may yet set free: most of it will be spent
   * @param except whose share is left out
   */
  gone(now: EpochMs, withOpen = false, except?: string): Spending[] {
    const found: Spending[] = [];
    for (const [source, share] of this.all) {
      const { unused, paid } = share;
      if (source === except) continue;
      const isLost = share.isLost && !isTakenForSpent(share);
      const last = lastMoment(share);
      if (isLost && unused > 0) found.push({ at: last, cost: unused });
      if (paid === undefined) continue;
      const open = isLost || withOpen ? 0 : (paid.open ?? 0);
      // As in `unreported`: or the owner would wait for what it counts itself.
      const at = isLost ? later(now, last) : isTakenForSpent(share) ? share.seenAt : paid.at;
      if (paid.cost > open) found.push({ at, cost: paid.cost - open });
    }
    return found;
  }

  /** All that was lent ahead of requests and, as far as is known, not spent; by isolates that have ended, too. */
  get lent(): number {
    return Array.from(this.all.values(), ({ unused }) => unused).reduce((sum, unused) => sum + unused, 0);
  }

  /** Whether a holder can say now what became of its credit, and does not merely keep it for a request that is not charged yet. */
  hasAnswers(except: string, now: EpochMs): boolean {
    return this.holders(except).some((share) => !justToldToKeep(share, now));
  }

  /** Marks what others hold as recalled: News tells them. False if all of them were asked before, or have just said that they keep it. */
  recall(except: string, now: EpochMs): boolean {
    const asked = this.holders(except).filter(
      (share) => share.recalledAt === NEVER && !justToldToKeep(share, now),
    );
    for (const share of asked) share.recalledAt = now;
    if (asked.length > 0) this.neededAt = now;
    return asked.length > 0;
  }

  /** The shares of other isolates that hold something and can still say what became of it. */
  holders(except: string): readonly Share[] {
    const holders: Share[] = [];
    for (const [source, share] of this.all)
      if (heldBy(share) > 0 && !share.isLost && source !== except && !isTakenForSpent(share))
        holders.push(share);
    return holders;
  }

  /** Isolates that are asked to return credit and have not answered. */
  get recalled(): readonly string[] {
    const isAsked = ([, { recalledAt, isLost }]: [string, Share]): boolean => recalledAt !== NEVER && !isLost;
    return [...this.all].filter(isAsked).map(([source]) => source);
  }

  /** When to look whether isolates have answered: every RECALL_LOOK, and as soon as one has had its time, or requests would wait longer. */
  nextLook(now: EpochMs): EpochMs {
    const ends = this.recalled.map((source) => after((this.all.get(source) as Share).recalledAt, RECALL_MAX));
    return epochMs(Math.min(after(now, RECALL_LOOK), ...ends.filter((end) => end > now)));
  }

  /**
   * Brings everything to `now`. Returns what is to be charged: what isolates were granted and say no more of, and what they may have
   * spent that nobody will ever hear of; in windows the latter counts no more by then.
   */
  review(windowMs: DurationMs, now: EpochMs): readonly Spending[] {
    const forgotten: Spending[] = [];
    const stoodMs = durationMs(Math.max(0, between(after(this.#lookedAt, RECALL_LOOK), now)));
    this.#lookedAt = now;
    for (const [source, share] of this.all) {
      if (share.recalledAt !== NEVER) {
        share.recalledAt = after(share.recalledAt, stoodMs);
        if (after(share.recalledAt, RECALL_MAX) <= now) share.isLost = true;
      }
      // Nobody repeats by now what brought the grant. With nothing held, the share can be folded.
      if (isTakenForSpent(share) && after(share.until, MESSAGE_LIFE_MAX) <= now)
        forgotten.push(...chargeGranted(share));
      if (after(share.until, windowMs) > now) continue;
      this.all.delete(source);
      if (heldBy(share) > 0) forgotten.push({ at: lastMoment(share), cost: heldBy(share) });
    }
    return forgotten;
  }

  /** True when one more isolate can be listed, after folding those of which nothing can be missed. */
  hasPlace(source: string, windowMs: DurationMs, now: EpochMs): boolean {
    if (this.all.has(source) || this.all.size < SOURCES_MAX) return true;
    for (const [id, share] of this.all) {
      if (heldBy(share) > 0 || between(share.seenAt, now) <= MESSAGE_LIFE_MAX) continue;
      this.all.delete(id);
      this.foldedUntil = after(now, windowMs);
    }
    return this.all.size < SOURCES_HARD_MAX;
  }

  /** An isolate that forgot the client cannot say what became of what it held. */
  lose(isolate: string): void {
    for (const [source, share] of this.all)
      if (source.startsWith(isolate) && isolateOf(source) === isolate) share.isLost = true;
  }

  /**
   * Isolates let requests in a little after these were granted, and report that later. Until then the owner counts from the grant, so
   * the times it names can be too early by this much.
   */
  get lateMs(): DurationMs {
    return durationMs(Math.max(0, ...Array.from(this.all.values(), ({ lateMs }) => lateMs)));
  }

  /** How many isolates are known to have seen the client. */
  get isolates(): number {
    return new Set(Array.from(this.all.keys(), isolateOf)).size;
  }
}

/** All credit that an isolate holds, as far as is known. */
export const heldBy = ({ unused, paid }: Share): number => unused + (paid?.cost ?? 0);

/**
 * Whether the owner counts an isolate's grant as spent without a report (`takeForSpent` in `account.ts`). Only then do the time of the
 * grant and the end of the share agree.
 */
export const isTakenForSpent = (share: Share): boolean => share.paid?.at === share.until;

/** Counts a grant as spending of its isolate from now on. */
export function chargeGranted(share: Share): readonly Spending[] {
  const { paid } = share;
  if (paid === undefined) return [];
  share.spent += paid.cost;
  share.paid = undefined;
  return [{ at: paid.at, cost: paid.cost, spanMs: between(earlier(share.seenAt, paid.at), paid.at) }];
}

/** It is asked again after a while: an isolate may have ended meanwhile. */
const justToldToKeep = ({ unused, paid, isTelling, seenAt }: Share, now: EpochMs): boolean =>
  isTelling && unused === 0 && paid?.open === paid?.cost && after(seenAt, RECALL_MAX) > now;

/** When what an isolate holds can have been spent at the latest. */
export const lastMoment = ({ until }: Share): EpochMs => epochMs(until - 1);

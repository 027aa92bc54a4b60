/**
 * The owner's queue for one client. A caller requests a slot with a ticket, and slots are granted in the
 * order of the requests. A granted slot reserves quota until the caller settles it:
 *
 *     requested ──no quota──▶ waiting (FIFO) ──quota──▶ reserved ──settled──▶ charged from that time
 *         └────────────────────quota────────────────────▲   └──not settled──▶ charged on expiry (`expired-slots.ts`)
 *
 * A reservation counts for as long as it is held, and the charge counts from the time of settlement. So an
 * upstream service that counts calls on arrival never sees more than the limit. A queued request
 * (`over = "wait"`) counts from its grant instead. Otherwise each slot would cost the queue a round trip.
 *
 * Quota is set aside for a waiting caller, so that smaller costs cannot starve it. That ends when the caller
 * leaves, and does not apply if its cost cannot fit before then.
 *
 * Waiting callers poll with their tickets every few seconds. This survives a restart of the owner, which
 * restores the queue order from its row. The row does not say whether its callers are still there, and may be
 * weeks old. They therefore count as absent until one of them polls again.
 */

import { SLOT_WAIT_MAX } from "../../protocol/commands.ts";
import type { Lots } from "../../protocol/credits.ts";
import type { StatedLimit } from "../../protocol/messages.ts";
import { SLOT_HOLD_MAX } from "../../rules/bounds/lease-limits.ts";
import { RESPONSE_TIME_MAX } from "../../rules/costs/response-cost.ts";
import { insertSpending, type Spending, sumCosts } from "../../spending.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  later,
  NEVER,
  soonest,
} from "../../time.ts";

/** The maximum number of slots per client, reserved or waiting. They all fit into a row. */
export const QUEUE_SLOTS_MAX = 4_096;

/**
 * How long the owner waits for a caller's next poll. Without this grace period, callers further back would
 * overtake it whenever the owner restarts.
 */
export const POLL_GRACE: DurationMs = durationMs(1_000);

/** How long a caller that stops polling keeps its position. Others may overtake it in the meantime. */
export const QUEUE_POSITION_TTL: DurationMs = durationMs(60_000);

export interface QueueSlot {
  /** 16 hex digits, chosen by the caller. */
  readonly ticket: string;
  /** Only a default hold changes, while its caller waits. */
  cost: number;
  readonly requestedAt: EpochMs;
  /** How long the reservation may be held. */
  holdMs: DurationMs;
  /** When the reservation began. NEVER while the caller waits. */
  heldAt: EpochMs;
  /**
   * Until this time the caller is connected, or is about to poll again. After a restart it is NEVER until
   * `expire` runs.
   */
  presentUntil: EpochMs;
  /**
   * The caller has been notified that it holds the slot. If it is never notified, the slot is released
   * without a charge.
   */
  isNotified: boolean;
  /** The credits that pay for the reservation (`credits/holds.ts`). Only a notified slot has any. */
  credits?: Lots | undefined;
  /**
   * The limit of the caller's request. It is not stored, so it is missing after a restart until the caller asks again.
   */
  limit?: StatedLimit | undefined;
  /** The cost counts from `heldAt`. Like the fields below, this is not stored. A restart only dates the cost later. */
  countsFromGrant?: boolean | undefined;
  /** When the caller stops waiting. It is unknown after a restart, and for a caller that has returned with its ticket. */
  givesUpAt?: EpochMs | undefined;
  /** Set once a wait has timed out. A caller that has returned with its ticket is expected to do so again. */
  afterTimeout?: "left" | "returned";
  /** The cost cannot fit before the caller gives up, so others need not wait for it. */
  isSkipped?: boolean;
}

/** What a caller states with each poll. */
export type SlotRequest = Pick<
  QueueSlot,
  "ticket" | "cost" | "requestedAt" | "holdMs" | "limit" | "countsFromGrant" | "givesUpAt"
>;

/** A reservation that was not settled in time. */
export interface ExpiredSlot {
  readonly ticket: string;
  readonly cost: number;
  /** The time of its charge. */
  readonly at: EpochMs;
  /** The part of the cost that credits or top-ups have paid for. Only a late settlement puts it on an invoice. */
  readonly prepaid?: number | undefined;
}

/** A reservation that has left the queue, with the part of its cost to charge, and the time of that charge. */
export interface EndedSlot extends Spending {
  readonly slot: QueueSlot;
}

/** The result of one pass over the queue. */
export interface GrantedSlots {
  /** The tickets of the newly reserved slots. */
  readonly tickets: readonly string[];
  /** The first waiting caller needs quota that isolates hold, so their leases must be revoked. */
  readonly needsRevocation: boolean;
}

/** Checks a cost against the account's remaining quota. */
export interface QuotaProbe {
  /** Whether the cost fits in addition to everything that is spent, leased and reserved. */
  fits(cost: number): boolean;
  /** Whether the cost would fit if isolates returned their leases, or reported when they spent them. */
  wouldFit(cost: number): boolean;
  /** When the cost would fit if there is no further usage. */
  fitsAt(cost: number): EpochMs;
  /** When the cost would fit if all reservations were released too. */
  couldFitAt(cost: number): EpochMs;
}

/** How often the queue checks for quota that others still hold. Their reports wake it sooner. */
const HELD_QUOTA_POLL: DurationMs = durationMs(25);

export class SlotQueue {
  /** All slots, in the order of their requests. */
  all: QueueSlot[] = [];
  /** Reservations that were charged in full on expiry, and that a late settlement can still correct. Oldest first. */
  expired: readonly ExpiredSlot[] = [];
  /** When to check the queue again if no call arrives, or NEVER. */
  wakeAt: EpochMs = NEVER;

  find(ticket: string): QueueSlot | undefined {
    return this.all.find((slot) => slot.ticket === ticket);
  }

  /** The total cost of all reservations. */
  get reservedCost(): number {
    return this.all.reduce((sum, { cost, heldAt }) => (heldAt === NEVER ? sum : sum + cost), 0);
  }

  /** Returns the reservations as the usage that they would be if they were settled now. */
  getReservedUsage(now: EpochMs): Spending[] {
    const usage: Spending[] = [];
    for (const slot of this.all) {
      if (!isWaiting(slot)) {
        insertSpending(usage, { at: getChargeTime(slot, now), cost: slot.cost });
      }
    }
    return usage;
  }

  /** Returns the slots of the callers that are waiting and still connected. */
  getWaiting(now: EpochMs): readonly QueueSlot[] {
    return this.all.filter((slot) => isWaiting(slot) && slot.presentUntil > now);
  }

  /** Returns the quota that is set aside for waiting callers. */
  getWaitingCost(now: EpochMs): number {
    return this.getWaiting(now).reduce((sum, { cost, isSkipped }) => (isSkipped ? sum : sum + cost), 0);
  }

  /** Returns the part of that quota whose callers wait only for revoked leases. In a moment, it is reserved or free. */
  getBrieflyWaitingCost(now: EpochMs): number {
    return sumCosts(
      this.getWaiting(now).filter(
        ({ isSkipped, givesUpAt }) => !isSkipped && givesUpAt !== undefined && givesUpAt <= now,
      ),
    );
  }

  /**
   * When the last reservation expires. Waiting callers are left out, because they only wait while other usage
   * of the account counts.
   */
  get endsAt(): EpochMs {
    return this.all.map(getReservationExpiry).reduce(later, NEVER);
  }

  /**
   * Adds a caller to the queue, or registers its next poll.
   * @param waitMs how long the caller stays connected. It gets its slot if the slot is granted within that
   *   time.
   * @returns false if the queue is full
   */
  enqueue(request: SlotRequest, waitMs: DurationMs, now: EpochMs): boolean {
    const presentUntil = after(now, durationMs(waitMs + POLL_GRACE));
    const existing = this.find(request.ticket);
    if (existing !== undefined) {
      existing.presentUntil = later(existing.presentUntil, presentUntil);
      if (existing.limit === undefined) {
        // After a restart the slot may have been granted under another request's limit, so it is evaluated again.
        if (!existing.isNotified) {
          existing.heldAt = NEVER;
        }
        // The restart has interrupted the other callers too. This caller can afford to wait for their polls.
        if (waitMs > POLL_GRACE) {
          for (const slot of this.all) {
            if (slot !== existing && slot.limit === undefined) {
              slot.presentUntil = after(now, POLL_GRACE);
            }
          }
        }
      }
      if (existing.afterTimeout === "left") {
        existing.afterTimeout = "returned";
      }
      existing.limit = request.limit;
      existing.countsFromGrant = request.countsFromGrant;
      existing.givesUpAt = existing.afterTimeout === "returned" ? undefined : request.givesUpAt;
      return true;
    }
    if (this.all.length >= QUEUE_SLOTS_MAX) {
      return false;
    }
    const index = this.all.findIndex(({ requestedAt }) => requestedAt > request.requestedAt);
    const slot = { ...request, heldAt: NEVER, presentUntil, isNotified: false };
    this.all.splice(index < 0 ? this.all.length : index, 0, slot);
    return true;
  }

  /**
   * Ends the wait of a caller that has timed out. It keeps its position, but no quota. A caller that polls with its
   * ticket gets POLL_GRACE, because it would otherwise lose the quota that it has waited for between any two polls.
   */
  leave(slot: QueueSlot, now: EpochMs): void {
    if (slot.afterTimeout === "returned") {
      return;
    }
    slot.afterTimeout = "left";
    slot.presentUntil = now;
    // The callers behind it may fit.
    this.wakeAt = now;
  }

  /** Extends the reservations of running requests, up to SLOT_HOLD_MAX in total. Returns true if any has changed. */
  renew(tickets: readonly string[], now: EpochMs): boolean {
    const running = new Set(tickets);
    let isChanged = false;
    for (const slot of this.all) {
      if (!slot.isNotified || !running.has(slot.ticket)) {
        continue;
      }
      const holdMs = Math.min(SLOT_HOLD_MAX, between(slot.heldAt, after(now, RESPONSE_TIME_MAX)));
      if (holdMs <= slot.holdMs) {
        continue;
      }
      slot.holdMs = durationMs(holdMs);
      isChanged = true;
    }
    return isChanged;
  }

  /**
   * Removes a slot that is settled or abandoned. Returns `undefined` if the ticket is unknown or was already
   * removed.
   */
  remove(ticket: string): QueueSlot | undefined {
    const slot = this.find(ticket);
    if (slot !== undefined) {
      this.all = this.all.filter((other) => other !== slot);
    }
    return slot;
  }

  /**
   * Drops the reservations without a charge. Waiting callers keep their positions.
   * @param keepsPaid true to keep the reservations that hold credits, and the expired ones, which may have spent some
   */
  clearReservations(keepsPaid: boolean): void {
    if (!keepsPaid) {
      this.expired = [];
    }
    this.all = this.all.filter((slot) => isWaiting(slot) || (keepsPaid && slot.credits !== undefined));
  }

  /** Removes expired slots. Returns the reservations that were never settled, which must be charged. */
  expire(now: EpochMs): readonly EndedSlot[] {
    for (const slot of this.all) {
      if (slot.presentUntil !== NEVER) {
        continue;
      }
      slot.presentUntil = now;
      if (!slot.isNotified) {
        slot.heldAt = NEVER;
      }
    }
    const expired = this.all.filter((slot) => getSlotExpiry(slot) <= now);
    if (expired.length > 0) {
      this.all = this.all.filter((slot) => !expired.includes(slot));
    }
    return expired
      .filter(({ isNotified }) => isNotified)
      .map((slot) => ({
        slot,
        at: getChargeTime(slot, getReservationExpiry(slot)),
        cost: slot.cost,
      }));
  }

  /** Grants slots in queue order, for as long as each fits under its own limit. */
  grantWaiting(getProbe: (limit: StatedLimit | undefined) => QuotaProbe, now: EpochMs): GrantedSlots {
    this.wakeAt = NEVER;
    const tickets: string[] = [];
    let needsRevocation = false;
    let skipped: { readonly slot: QueueSlot; readonly couldFitAt: EpochMs } | undefined;
    for (const slot of this.getWaiting(now)) {
      const givesUpAt = later(now, slot.givesUpAt ?? after(now, SLOT_WAIT_MAX));
      // A probe scans the usage log, which is too slow for each of thousands of callers.
      slot.isSkipped =
        skipped !== undefined && skipped.couldFitAt > givesUpAt && needsAsMuch(slot, skipped.slot);
      if (slot.isSkipped) {
        continue;
      }
      const probe = getProbe(slot.limit);
      if (probe.fits(slot.cost)) {
        slot.heldAt = now;
        tickets.push(slot.ticket);
        continue;
      }
      // Check again within POLL_GRACE: waiting callers, or callers that were granted a slot, may disconnect
      // before the cost fits.
      const freeAt = probe.fitsAt(slot.cost);
      const fitsAt = freeAt > now ? freeAt : after(now, HELD_QUOTA_POLL);
      this.wakeAt = soonest(this.wakeAt, earlier(fitsAt, after(now, POLL_GRACE)));
      const couldFitAt = probe.couldFitAt(slot.cost);
      if (couldFitAt > givesUpAt) {
        slot.isSkipped = true;
        skipped = { slot, couldFitAt };
        continue;
      }
      // No caller may overtake this one. Otherwise a large cost would starve.
      needsRevocation = probe.wouldFit(slot.cost);
      break;
    }
    return { tickets, needsRevocation };
  }
}

const isWaiting = ({ heldAt }: QueueSlot): boolean => heldAt === NEVER;

/** Whether a slot cannot fit sooner than another one. */
const needsAsMuch = ({ cost, limit }: QueueSlot, other: QueueSlot): boolean =>
  cost >= other.cost &&
  limit?.rule.limit === other.limit?.rule.limit &&
  limit?.rule.plan === other.limit?.rule.plan &&
  limit?.codeLimit === other.limit?.codeLimit;

/** Returns the time from which a reservation counts if it ends at `endsAt`. */
export const getChargeTime = ({ countsFromGrant, heldAt }: QueueSlot, endsAt: EpochMs): EpochMs =>
  countsFromGrant ? heldAt : endsAt;

/** Returns the deadline for settling a reservation, or NEVER for a waiting slot. */
export const getReservationExpiry = ({ heldAt, holdMs }: QueueSlot): EpochMs =>
  heldAt === NEVER ? NEVER : after(heldAt, holdMs);

/**
 * Returns when a slot is removed. That depends on whether it is waiting or reserved, and on whether its
 * caller was notified.
 */
function getSlotExpiry(slot: QueueSlot): EpochMs {
  if (isWaiting(slot)) {
    return after(slot.presentUntil, QUEUE_POSITION_TTL);
  }
  return slot.isNotified ? getReservationExpiry(slot) : slot.presentUntil;
}

/**
 * The requests of one client that wait for its owner. The queue chooses those that go into a lease request, and
 * decides them by the reply. `sender.ts` decides when a lease request is sent, repeated or given up.
 */

import { GRANT_TTL, type GrantReply } from "../../protocol/messages.ts";
import { dependsOnResponse } from "../../rules/costs/response-cost.ts";
import type { DurationMs, EpochMs } from "../../time.ts";
import { after, between, durationMs, earlier, later, NEVER } from "../../time.ts";
import type { ClientState } from "../clients/client-state.ts";
import type { LocalLimits } from "../clients/local-limits.ts";
import type { ChargedGrant } from "../leases/grant-ledger.ts";
import type { Reservation } from "../leases/reservation.ts";
import { WAIT_MAX } from "../timeouts.ts";

/**
 * The maximum number of waiting requests in one lease request. It bounds the owner's work per message. The
 * rest go in the next one.
 */
export const WANT_MAX = 1_024;

/**
 * The maximum number of requests that may wait for one key in one isolate: three full lease requests. A
 * further request would only wait until its deadline, so it is treated like one beyond WAITERS_MAX_ALL.
 */
export const WAITERS_MAX: number = 3 * WANT_MAX;

/**
 * A request may need quota that is reserved for another request. It waits until that request is decided, but
 * no longer than this, because the next request could reserve the same quota again. Rules that depend on the
 * response use the longer bound, which includes the origin's response time.
 */
export const RESERVATION_WAIT_MAX: DurationMs = durationMs(1_000);
export const RESPONSE_WAIT_MAX: DurationMs = durationMs(5_000);

/**
 * The bound in a middleware whose rule takes its cost from the response. A hold is usually far above that cost, and a
 * language model responds slowly. A call cannot wait this long, because HTTP clients time out and fail open.
 */
const HOLD_WAIT_MAX: DurationMs = durationMs(30_000);

/** Further requests of a client get the shorter bound. Otherwise a modest flood could reach WAITERS_MAX. */
export const HOLD_WAITERS_MAX = 256;

/** A request that waits for one client's owner. */
export interface Waiter {
  cost: number;
  /** Set if the request reserves the default hold. The owner's reply then sets `cost`. */
  readonly holdMax?: number | undefined;
  /** The request's rule and limit. */
  readonly limits: LocalLimits;
  /** True if the cost may still be released, for example because another rule rejects the request. */
  readonly isOpen: boolean;
  readonly queuedAt: EpochMs;
  /** Until when the request waits for quota that is reserved for other requests. */
  readonly waitsUntil: EpochMs;
  /** From this time, the request's context is assumed to have ended. */
  readonly expiresAt: EpochMs;
  state: "waiting" | "granted" | "denied" | "failed";
  /** If granted: the request's reservation. */
  reservation: Reservation | undefined;
  /** If granted by a reply: the time from which the request counts. */
  chargedAt?: EpochMs;
  /** If rejected: when the cost would fit. */
  retryAt: EpochMs;
  /**
   * Called when the request should check its state again. In a Worker, the request polls instead, because one
   * context cannot wake another.
   */
  wake: () => void;
}

/** What an owner has granted to the requests of one lease request. */
interface GrantedQuota {
  readonly reply: GrantReply;
  /** The cost that those requests may spend. */
  readonly available: number;
  /** Set if the owner has already charged that cost. */
  readonly grant: ChargedGrant | undefined;
  readonly sentAt: EpochMs;
}

export class WaiterQueue {
  readonly #client: ClientState;
  /** How long a request waits for quota that is reserved for other requests. */
  readonly #reservationWaitMax: DurationMs;
  /** The requests that are not in a lease request yet, oldest first. */
  #waiters: Waiter[] = [];
  /** The latest `expiresAt` of any request. */
  expiresAt: EpochMs = NEVER;
  /** Until when the queue waits for local requests that another rule has yet to decide. */
  heldUntil: EpochMs = NEVER;

  constructor(client: ClientState) {
    this.#client = client;
    const { rule } = client;
    // A rule that never rejects does not need to wait for the outcome of other requests.
    const waitsForReservations = rule.mode !== "shadow" && rule.action.kind !== "tag";
    this.#reservationWaitMax = !waitsForReservations
      ? durationMs(0)
      : dependsOnResponse(rule)
        ? RESPONSE_WAIT_MAX
        : RESERVATION_WAIT_MAX;
  }

  get length(): number {
    return this.#waiters.length;
  }

  get first(): Waiter | undefined {
    return this.#waiters[0];
  }

  /** @param isPatient true if the request may wait for HOLD_WAIT_MAX */
  add(cost: number, now: EpochMs, isOpen: boolean, holdMax?: number, isPatient?: boolean): Waiter {
    const { rule } = this.#client;
    const waitsForHolds = isPatient && rule.costAfter && !rule.count && this.#reservationWaitMax > 0;
    const extraMs = durationMs(waitsForHolds ? HOLD_WAIT_MAX - RESPONSE_WAIT_MAX : 0);
    const waiter: Waiter = {
      cost,
      holdMax,
      isOpen,
      queuedAt: now,
      waitsUntil: after(after(now, extraMs), this.#reservationWaitMax),
      expiresAt: after(after(now, extraMs), WAIT_MAX),
      state: "waiting",
      reservation: undefined,
      retryAt: NEVER,
      limits: this.#client.lease.limits,
      wake: () => {},
    };
    this.#waiters.push(waiter);
    this.expiresAt = later(this.expiresAt, waiter.expiresAt);
    this.heldUntil = earlier(this.heldUntil, now);
    return waiter;
  }

  cancel(waiter: Waiter): void {
    waiter.state = "failed";
    this.#waiters = this.#waiters.filter(isWaiting);
  }

  wakeAll(): void {
    for (const waiter of this.#waiters) {
      waiter.wake();
    }
  }

  /** Returns when a lease request may be sent for the queued requests. */
  getSendAt(now: EpochMs): EpochMs {
    if (this.#waiters.length === 0) {
      return NEVER;
    }
    return this.#client.lease.balance.getOpenReserved(now) > 0 ? later(now, this.heldUntil) : now;
  }

  /**
   * Removes the oldest request from the queue, and the others that have the same limit. Cheaper requests stay behind if
   * the oldest has waited long. Otherwise they could take the quota as it returns, again and again.
   */
  take(now: EpochMs): Waiter[] {
    const first = this.#waiters.find((waiter) => isOverdue(waiter, now)) ?? this.first;
    if (first === undefined) {
      return [];
    }
    const minCost = between(first.queuedAt, now) > RESERVATION_WAIT_MAX ? first.cost : 0;
    // The owner ends all waits of a lease request together, so a request that may still wait for a response stays behind.
    const isLast = this.#reservationWaitMax === RESPONSE_WAIT_MAX && isOverdue(first, now);
    const taken: Waiter[] = [];
    const others: Waiter[] = [];
    for (const waiter of this.#waiters) {
      const isTaken =
        taken.length < WANT_MAX &&
        waiter.cost >= minCost &&
        (!isLast || isOverdue(waiter, now)) &&
        first.limits.hasSameLimit(waiter.limits);
      (isTaken ? taken : others).push(waiter);
    }
    this.#waiters = others;
    return taken;
  }

  /** Puts the requests that are still waiting back at the front of the queue. */
  requeue(waiters: readonly Waiter[]): void {
    this.#waiters = [...waiters.filter(isWaiting), ...this.#waiters];
  }

  /** Requeues the requests that a reply has left undecided. They first wait for this isolate's open reservations. */
  hold(undecided: readonly Waiter[], now: EpochMs): void {
    this.requeue(undecided);
    this.#waiters = this.#waiters.filter(isWaiting);
    if (undecided.length > 0 && this.#client.lease.balance.getOpenReserved(now) > 0) {
      // Ask again in any case, because another isolate may have released its reservations.
      const askAt = after(now, RESPONSE_WAIT_MAX);
      this.heldUntil = this.#waiters.reduce((at, { waitsUntil }) => earlier(at, waitsUntil), askAt);
    }
  }

  /**
   * Distributes a grant over its requests as the owner does: in order, and each in full or not at all. Returns the
   * requests that are still undecided.
   */
  distribute(
    waiters: readonly Waiter[],
    { reply, available, grant, sentAt }: GrantedQuota,
    now: EpochMs,
  ): readonly Waiter[] {
    const { lease } = this.#client;
    const undecided: Waiter[] = [];
    const chargeTimes = reply.chargedAt?.values();
    let chargedAt = now;
    const retries = reply.retryMs.values();
    for (const waiter of waiters) {
      if (waiter.holdMax !== undefined) {
        waiter.cost = reply.hold ?? waiter.cost;
      }
      const isCovered = waiter.cost <= available;
      if (isCovered) {
        available -= waiter.cost;
        chargedAt = chargeTimes?.next().value ?? chargedAt;
        // The owner's clock may differ from this one.
        waiter.chargedAt = earlier(now, later(waiter.queuedAt, chargedAt));
      }
      const retryMs = isCovered ? 0 : (retries.next().value ?? 0);
      if (!isWaiting(waiter)) {
        // This request was already decided at its deadline. The owner still counts its grant or keeps its
        // position in the queue, so the next lease request releases that.
        if (isCovered) {
          lease.settle(lease.reserve(waiter.cost, after(now, WAIT_MAX), false, grant), 0, now);
        } else if (retryMs === 0) {
          lease.balance.scheduleReport(now);
        }
      } else if (isCovered) {
        this.#grant(waiter, after(sentAt, GRANT_TTL), grant);
      } else if (retryMs === 0) {
        undecided.push(waiter);
      } else {
        deny(waiter, lease.blocks.toEndTime(durationMs(retryMs), now));
        lease.blocks.rememberDenial(
          { cost: waiter.cost, retryAt: waiter.retryAt, limits: waiter.limits },
          reply,
        );
      }
    }
    return undecided;
  }

  /** Checks the requests that were queued during a call. They may now fit locally, or be rejected locally. */
  recheck(now: EpochMs): void {
    const { lease, floor } = this.#client;
    for (const waiter of this.#waiters) {
      const { requestLimit, anchored } = waiter.limits;
      lease.limits = waiter.limits.forRequest(requestLimit, lease.limits.codeLimit, now, anchored);
      if (waiter.holdMax !== undefined) {
        waiter.cost = lease.estimateHold(waiter.holdMax, now);
      }
      const verdict = lease.check(waiter.cost, floor(now), now);
      // A cached rejection may only mean that a shorter wait has ended, so the owner decides a long wait.
      const isLongWait = between(waiter.queuedAt, waiter.waitsUntil) > RESPONSE_WAIT_MAX;
      if (verdict === "fits") {
        this.#grant(waiter, lease.balance.getReservableUntil(waiter.cost, now));
      } else if (verdict === "denied" && !isLongWait) {
        deny(waiter, lease.blocks.getBlockedUntil(now, waiter.cost));
      }
    }
  }

  #grant(waiter: Waiter, until: EpochMs, grant?: ChargedGrant): void {
    waiter.reservation = this.#client.lease.reserve(waiter.cost, until, waiter.isOpen, grant);
    decide(waiter, "granted");
  }

  /** Leaves the queued requests, and those that were `sent`, to `on_failure`. */
  failAll(sent: readonly Waiter[] = []): void {
    const waiting = [...sent, ...this.#waiters].filter(isWaiting);
    this.#waiters = [];
    for (const waiter of waiting) {
      decide(waiter, "failed");
    }
  }
}

/** True if a request may no longer wait for the reservations of other requests. */
export const isOverdue = ({ waitsUntil }: Waiter, now: EpochMs): boolean => now >= waitsUntil;

const isWaiting = ({ state }: Waiter): boolean => state === "waiting";

function deny(waiter: Waiter, retryAt: EpochMs): void {
  waiter.retryAt = retryAt;
  decide(waiter, "denied");
}

function decide(waiter: Waiter, state: Waiter["state"]): void {
  waiter.state = state;
  waiter.wake();
}

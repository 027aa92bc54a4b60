/**
 * The owners of all clients in virtual time, with one hub for all isolates. Nothing is stored, because
 * nothing fails.
 */

import { getMaxWindowLength } from "../../../../shared/calendar.ts";
import { Account } from "../../../../shared/owner/account.ts";
import { getAccountName } from "../../../../shared/owner/accounts.ts";
import {
  type AccountStep,
  getAccountExpiry,
  getNextWakeAt,
  handleLeaseRequest,
  servePending,
} from "../../../../shared/owner/leases/lease-requests.ts";
import type { Announcement, LeaseReply, LeaseRequest } from "../../../../shared/protocol/messages.ts";
import { type EpochMs, epochMs, NEVER } from "../../../../shared/time.ts";
import type { VirtualScheduler } from "./scheduler.ts";

/** The minimum time between two checks whether an account can be evicted, in ms. */
const EVICT_CHECK_INTERVAL = 1_000;

export class ReplayOwners {
  readonly #scheduler: VirtualScheduler;
  readonly #announce: (announcement: Announcement) => void;
  readonly #accounts = new Map<string, Account>();
  /** The callbacks that wait for a reply, by call ID. */
  readonly #calls = new Map<number, (reply: LeaseReply) => void>();
  #lastCallId = 0;

  /** @param announce sends an announcement to all isolates */
  constructor(scheduler: VirtualScheduler, announce: (announcement: Announcement) => void) {
    this.#scheduler = scheduler;
    this.#announce = announce;
  }

  /**
   * Handles a lease request. `onReply` is called once: at the current virtual time, or after other isolates
   * have returned their leases.
   */
  request(request: LeaseRequest, onReply: (reply: LeaseReply) => void): void {
    const name = getAccountName(request);
    const now = this.#now();
    const existing = this.#accounts.get(name);
    const account = existing ?? new Account(request);
    this.#lastCallId += 1;
    this.#calls.set(this.#lastCallId, onReply);
    const step = handleLeaseRequest(account, request, this.#lastCallId, now);
    if (step === "stale") {
      throw new Error("A lease request cannot be stale, because the replay has a single owner");
    }
    if (existing === undefined) {
      this.#accounts.set(name, account);
      this.#scheduleEviction(name, account);
    }
    this.#applyStep(account, step);
  }

  get size(): number {
    return this.#accounts.size;
  }

  #now(): EpochMs {
    return epochMs(this.#scheduler.now);
  }

  #applyStep(account: Account, { store, replies, announcement }: AccountStep): void {
    if (store) {
      account.epochUnwritten = false;
    }
    for (const { calls, reply } of replies) {
      for (const call of calls) {
        const onReply = this.#calls.get(call);
        this.#calls.delete(call);
        if (onReply !== undefined) {
          this.#scheduler.after(0, () => onReply(reply));
        }
      }
    }
    if (announcement !== undefined) {
      this.#scheduler.after(0, () => this.#announce(announcement));
    }
    const wakeAt = getNextWakeAt(account);
    if (wakeAt === NEVER) {
      return;
    }
    this.#scheduler.at(Math.max(this.#scheduler.now + 1, wakeAt), () => {
      const due = getNextWakeAt(account);
      if (due !== NEVER && due <= this.#now()) {
        this.#applyStep(account, servePending(account, this.#now()));
      }
    });
  }

  /** Evicts an account once its usage no longer counts. Otherwise a long log would exhaust the memory. */
  #scheduleEviction(name: string, account: Account): void {
    this.#scheduler.at(
      Math.max(this.#scheduler.now + EVICT_CHECK_INTERVAL, this.#getUsageExpiry(account)),
      () => {
        const isNeeded = account.waiting.length > 0 || this.#getUsageExpiry(account) > this.#now();
        if (isNeeded) {
          this.#scheduleEviction(name, account);
        } else {
          this.#accounts.delete(name);
        }
      },
    );
  }

  /**
   * A real owner retains an account for two more windows, for late messages. In a replay no message is ever
   * in flight.
   */
  #getUsageExpiry(account: Account): EpochMs {
    return epochMs(getAccountExpiry(account, this.#now()) - 2 * getMaxWindowLength(account.policy));
  }
}

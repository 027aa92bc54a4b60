/**
 * The request that holds the hub connection calls owners for all of the isolate's clients. Its handler may still be
 * running, and shares the platform's limit on calls. Work for very many clients is therefore spread over other requests.
 *
 * Leases have to be returned when no more requests arrive, so enough earlier requests stay as helpers. A helper that ends
 * without a successor returns the leases for which the remaining requests have no calls.
 */
import { sleep } from "../../../platform/timer.ts";
import type { Client } from "../../../shared/isolate/clients/client.ts";
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import type { WatchTiming } from "../../../shared/isolate/hub/watch-schedule.ts";
import { type EpochMs, epochMs, NEVER } from "../../../shared/time.ts";
import { canCall, getCallCount } from "../owners/call-budget.ts";
import type { OwnerClient } from "../owners/owner-client.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";
import { BACKGROUND_CALLS_MAX } from "./call-limits.ts";

/** The limit for a request whose own decision is waiting, and for a context whose invocation may have several others. */
const SMALL_SHARE = BACKGROUND_CALLS_MAX / 5;

/** How long clients wait for another request. A revoked lease still reaches its owner in time. */
const HANDOVER_MS = 100;

/** Shorter than HANDOVER_MS, so that helpers see every waiting client. */
const HELPER_POLL_MS = 80;

/**
 * The platform cancels a request 30 s after its response. A call must start a second earlier, or its reply may be lost,
 * together with the quota that it grants.
 */
const SEND_MAX_MS = 29_000;

/** Pending clients are counted so rarely that it takes at most this many records for each request. */
const SCANNED_PER_REQUEST = 50;

/** A request's part of the work of all limiters. */
interface Share {
  /** Unlike `getCallCount`, it includes delayed calls, and the clients of the request's other contexts. */
  calls: number;
  max: number;
  /** When the request last took on this work. It had not responded by then. */
  since: number;
  /** The limiters that rely on the remaining calls. */
  readonly users: Set<BackgroundCalls>;
}

const shares = new WeakMap<object, Share>();

function getShare(ctx: WaitUntilContext): Share {
  const request = ctx.request ?? ctx;
  const max = ctx.kind === "other" ? SMALL_SHARE : BACKGROUND_CALLS_MAX;
  const share = shares.get(request) ?? { calls: 0, max, since: Date.now(), users: new Set() };
  shares.set(request, share);
  share.calls = Math.max(share.calls, getCallCount(ctx));
  return share;
}

const countSpareCalls = ({ calls, max, users }: Share): number => Math.max(0, max - calls) / users.size;

export class BackgroundCalls {
  /** The clients whose call is due. */
  readonly #waiting = new Set<Client>();
  /** The length of the last `#listPending`, and the number of requests until it is outdated. */
  #pendingCount = 0;
  #requestsUntilScan = 0;
  /** A helper needs a successor from `replaceAt`. `endsAt` is needed because a cancelled helper cannot remove itself. */
  readonly #helpers = new Map<Share, { readonly replaceAt: number; readonly endsAt: number }>();
  /** The share of the request that holds the connection. */
  #connected: Share | undefined;
  readonly #owners: OwnerClient;
  readonly #clients: ClientStore;

  constructor(clients: ClientStore, owners: OwnerClient) {
    this.#clients = clients;
    this.#owners = owners;
  }

  /** Called when a request opens a connection. */
  onConnecting(ctx: WaitUntilContext): void {
    const share = getShare(ctx);
    share.since = Date.now();
    share.max = BACKGROUND_CALLS_MAX;
    share.users.add(this);
    this.#connected = share;
    this.#requestsUntilScan = 0;
  }

  /** Sends what is due for these clients while this request has calls to spare, and leaves the rest to other requests. */
  offer(clients: readonly Client[], ctx: WaitUntilContext): void {
    for (const client of clients) {
      if (client.sender.isNeeded(epochMs(Date.now()))) {
        this.#waiting.add(client);
      }
    }
    this.#takeOver(ctx);
  }

  /**
   * Sends what is due for these clients. If no other request takes the excess, this one sends that too. Otherwise
   * owners would count the leases as spent, although a paid plan allows ten times as many calls. Only the retries for
   * unreachable owners keep waiting, because they would never end.
   */
  flush(clients: readonly Client[], ctx: WaitUntilContext): void {
    this.offer(clients, ctx);
    if (this.#waiting.size === 0) {
      return;
    }

    const sendRest = (): void => {
      for (const client of clients) {
        if (client.sender.cause === undefined) {
          this.#send(client, ctx);
        }
      }
    };
    ctx.waitUntil(sleep(HANDOVER_MS).then(sendRest));
  }

  /** Called for every request. Returns true if `help` should be called. */
  onRequest(now: EpochMs, ctx: WaitUntilContext): boolean {
    // A context of the kind "other" takes over no work, because one invocation can have any number of them.
    if (this.#waiting.size > 0 && ctx.kind !== "other") {
      this.#takeOver(ctx, SMALL_SHARE);
    }

    if (this.#connected === undefined || this.#clients.recordCount <= countSpareCalls(this.#connected)) {
      return false;
    }

    if (--this.#requestsUntilScan <= 0) {
      this.#listPending(now);
    }
    return this.#countUncovered(now, "replaceAt") > 0;
  }

  /** Makes this request a helper, for as long as it could hold a connection. */
  async help({ minMs, overlapMs }: WatchTiming, since: EpochMs, ctx: WaitUntilContext): Promise<void> {
    const share = getShare(ctx);
    if (share === this.#connected || this.#helpers.has(share)) {
      return;
    }

    const stayMs = minMs + overlapMs;
    const endsAt = since + stayMs;
    share.since = since;
    share.users.add(this);
    this.#helpers.set(share, { replaceAt: since + stayMs / 2, endsAt });

    // The polls are counted, because the clock may be set back.
    for (let polls = stayMs / HELPER_POLL_MS; polls > 0 && Date.now() < endsAt; polls -= 1) {
      if (share.calls >= share.max || this.#pendingCount === 0) {
        break;
      }
      await sleep(HELPER_POLL_MS);
      this.#takeOver(ctx);
    }

    this.#helpers.delete(share);
    this.#returnUncoveredLeases(share, ctx);
  }

  /** Spends an ending helper's spare calls on the leases for which the remaining requests have none. */
  #returnUncoveredLeases(share: Share, ctx: WaitUntilContext): void {
    const now = epochMs(Date.now());
    if (this.#countUncovered(now, "endsAt") <= 0) {
      return;
    }

    const pending = this.#listPending(now);
    const count = Math.min(countSpareCalls(share), this.#countUncovered(now, "endsAt"));
    const uncovered = pending.slice(0, Math.max(0, count));
    for (const { lease } of uncovered) {
      lease.scheduleReturn(now);
    }
    this.flush(uncovered, ctx);
  }

  /** Lists the clients that will need a call to return a lease or to report. */
  #listPending(now: EpochMs): readonly Client[] {
    const pending = [...this.#clients.records()].filter(
      ({ sender, lease }) =>
        sender.cause === undefined &&
        (lease.getLeased(now) > 0 || (sender.call?.request.refill ?? sender.getNextActionAt(now) !== NEVER)),
    );
    this.#pendingCount = pending.length;
    this.#requestsUntilScan = Math.max(SMALL_SHARE, this.#clients.recordCount / SCANNED_PER_REQUEST);
    return pending;
  }

  /** Counts the pending clients for which no request has a call. Each helper counts until its given time. */
  #countUncovered(now: EpochMs, until: "replaceAt" | "endsAt"): number {
    let calls = countSpareCalls(this.#connected as Share);
    for (const [share, times] of this.#helpers) {
      if (now >= times.endsAt) {
        this.#helpers.delete(share);
      } else if (now < times[until] && share !== this.#connected) {
        calls += countSpareCalls(share);
      }
    }
    return this.#pendingCount - calls;
  }

  /** Sends for as many waiting clients as this request has calls to spare. */
  #takeOver(ctx: WaitUntilContext, max?: number): void {
    const share = getShare(ctx);
    for (const client of this.#waiting) {
      if (share.calls >= (max ?? share.max)) {
        return;
      }
      share.calls += 1;
      this.#send(client, ctx);
    }
  }

  #send(client: Client, ctx: WaitUntilContext): void {
    const now = epochMs(Date.now());
    // Even a late request makes one call, because there may be no other request.
    const maxMs = Math.max(HANDOVER_MS, getShare(ctx).since + SEND_MAX_MS - now);
    if (canCall(ctx, now) && this.#waiting.delete(client)) {
      this.#owners.flush(client, ctx, maxMs);
    }
  }
}

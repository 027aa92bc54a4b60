/**
 * Sends encoded lease requests to owners. An owner that is dedicated to one key gets each request
 * immediately. Requests to an owner that several keys share are batched, with one call in flight at a time;
 * see `shared/isolate/leases/lease-batcher.ts`.
 */

import type { Env } from "../../../platform/env.ts";
import { isCallLimitReached } from "../../../platform/errors.ts";
import { sleep, withTimeout } from "../../../platform/timer.ts";
import { LeaseBatcher, type LeaseBatchItem } from "../../../shared/isolate/leases/lease-batcher.ts";
import {
  type AttemptOutcome,
  getLeaseRequestAt,
  type SentLeaseRequest,
} from "../../../shared/isolate/leases/sender.ts";
import { decodeReply, encodeLeaseRequests } from "../../../shared/protocol/lease-codec.ts";
import { GRANT_TTL, type LeaseReply, type LeaseRequest } from "../../../shared/protocol/messages.ts";
import type { SpreadSample } from "../../../shared/protocol/spread-sample.ts";
import { classifyFailure } from "../../../shared/retry-policy.ts";
import { between, type DurationMs, durationMs, type EpochMs, epochMs } from "../../../shared/time.ts";
import { canCall, countCall } from "./call-budget.ts";
import { isBrief, type WaitUntilContext } from "./wait-until.ts";

/**
 * Longer than any rule's deadline. After this time nothing keeps the request's context alive, and the call
 * ends with the context.
 */
export const LEASE_CALL_TIMEOUT: DurationMs = durationMs(15_000);

/** How long after the deadline a brief context still waits for a late reply. */
const BRIEF_LATE_MAX: DurationMs = durationMs(750);

/** A context that must end soon waits this long for the reply to a sample. */
const BRIEF_SAMPLE_TIMEOUT: DurationMs = durationMs(1_000);

const FAILED: AttemptOutcome = { kind: "failed" };

/**
 * Treats a call as timed out if its grant has expired before the reply is read. A very busy runtime delivers replies, but
 * fires no timeout. The call's requests would otherwise ask again and again, and keep the runtime that busy.
 */
function toOutcome({ sentAt, waiters }: SentLeaseRequest, reply: LeaseReply): AttemptOutcome {
  const isTooLate =
    between(sentAt, epochMs(Date.now())) >= GRANT_TTL &&
    waiters.some(({ state }) => state === "waiting") &&
    !(reply.kind === "granted" && reply.retryMs.some((ms) => ms > 0));
  return isTooLate ? FAILED : { kind: "replied", reply };
}

export class OwnerTransport {
  readonly #env: Env;
  /** The pending lease requests for shared owners, by the owner's name. */
  readonly #routes = new Map<string, LeaseBatcher>();
  /** An unreadable reply is logged only once, because a deployment affects all objects alike. */
  #hasWarned = false;

  constructor(env: Env) {
    this.#env = env;
  }

  /** Sends a lease request in a call of its own. */
  async send(name: string, call: SentLeaseRequest, ctx: WaitUntilContext): Promise<AttemptOutcome> {
    const [outcome] = await this.#call(name, [call], ctx);
    return outcome ?? FAILED;
  }

  /** Starts an owner, and changes nothing. Owners of every release refuse an empty frame before they load an account. */
  wake(name: string, ctx: WaitUntilContext): Promise<unknown> {
    return countCall(ctx, () => this.#env.KEY_OWNER.getByName(name).ask(new Uint8Array()));
  }

  /** Sends a sample once. Returns `undefined` if the call fails. */
  async sendSample({ owner, request }: SpreadSample, ctx: WaitUntilContext): Promise<LeaseReply | undefined> {
    const call = countCall(ctx, () => this.#requestLeases(owner, [request]));
    const timeoutMs = isBrief(ctx) ? BRIEF_SAMPLE_TIMEOUT : LEASE_CALL_TIMEOUT;
    const replies = await withTimeout(call, timeoutMs).catch(() => undefined);
    return replies?.[0];
  }

  /**
   * Sends a lease request to a shared owner, batched with other pending ones. Another request may send the
   * batch and call `deliver` in its own context, so `deliver` may only record the outcome.
   * @param since the request sends further batches until CONTEXT_MAX after this time
   */
  async sendShared(
    name: string,
    pending: LeaseBatchItem,
    ctx: WaitUntilContext,
    since: EpochMs,
  ): Promise<void> {
    const route = this.#routes.get(name) ?? new LeaseBatcher();
    this.#routes.set(name, route);

    let now = epochMs(Date.now());
    const delayMs = between(now, route.enqueue(pending, now));
    // Yield even without a delay, so that lease requests from the same event join the batch.
    await (delayMs > 0 ? sleep(delayMs) : undefined);
    if (!route.has(pending)) {
      return;
    }

    now = epochMs(Date.now());
    let batch = route.takeBatch(now, now);
    while (batch !== undefined) {
      const { items, ticket } = batch;
      const outcomes = await this.#call(
        name,
        items.map(({ call }) => call),
        ctx,
      );
      for (const [index, { deliver }] of items.entries()) {
        deliver(outcomes[index] ?? FAILED);
      }

      now = epochMs(Date.now());
      // If this request can make no more calls, another takes over: the sender of each pending lease request
      // has its own timer.
      batch = canCall(ctx, now) ? route.takeBatch(since, now, ticket) : undefined;
    }

    if (route.isEmpty) {
      this.#routes.delete(name);
    }
  }

  /**
   * Calls an owner and returns outcomes instead of throwing. An owner that cannot read the lease requests
   * counts as unreachable.
   */
  async #call(
    name: string,
    calls: readonly SentLeaseRequest[],
    ctx: WaitUntilContext,
  ): Promise<readonly AttemptOutcome[]> {
    try {
      const now = epochMs(Date.now());
      const requests = calls.map((call) => getLeaseRequestAt(call, now));
      const deadlineMs = Math.max(0, ...calls.map(({ giveUpAt }) => between(now, giveUpAt)));

      const replies = await withTimeout(
        countCall(ctx, () => this.#requestLeases(name, requests)),
        isBrief(ctx) ? deadlineMs + BRIEF_LATE_MAX : LEASE_CALL_TIMEOUT,
      );
      return replies?.map((reply, index) => toOutcome(calls[index] as SentLeaseRequest, reply)) ?? [];
    } catch (error) {
      const kind = isCallLimitReached(error) ? "not-sent" : classifyFailure(error);
      return calls.map(() => ({ kind: kind === "permanent" ? "failed" : kind, error: String(error) }));
    }
  }

  /**
   * Returns one reply for each lease request, or `undefined` if the owner runs an incompatible release.
   * Throws if the call fails.
   */
  async #requestLeases(
    name: string,
    requests: readonly LeaseRequest[],
  ): Promise<readonly LeaseReply[] | undefined> {
    // A stub can remain unusable after an error, so each call gets a new one.
    const frame = await this.#env.KEY_OWNER.getByName(name).ask(encodeLeaseRequests(requests));
    const reply = decodeReply(frame, requests);
    if (reply.ok) {
      return reply.replies;
    }

    const { error, speaks } = reply;
    if (!this.#hasWarned) {
      console.warn(JSON.stringify({ event: "unreadable-reply", error, speaks }));
    }
    this.#hasWarned = true;
    return undefined;
  }
}

/**
 * Talks to owners. It executes the steps that a client's sender returns (`shared/isolate/sender.ts`), in the
 * background of a request.
 *
 * A lease request outlives the HTTP request that sent it. It runs under that request's `waitUntil`, and a
 * reply that arrives after the deadline is still used.
 *
 * A request never awaits a promise of another request, because the platform might let neither continue. It
 * polls the plain data that they share instead. Only code in its own context wakes it immediately.
 */

import type { Env } from "../../platform/env.ts";
import { sleep, withTimeout } from "../../platform/timer.ts";
import type { Client } from "../../shared/isolate/client.ts";
import { getPollInterval } from "../../shared/isolate/latency.ts";
import type { WaitingRequest } from "../../shared/isolate/request-decider.ts";
import type { AttemptOutcome, SenderContext, SentLeaseRequest } from "../../shared/isolate/sender.ts";
import { getOwnerName } from "../../shared/rules/owner-name.ts";
import { between, earlier, epochMs } from "../../shared/time.ts";
import { canCall } from "./call-budget.ts";
import { OwnerTransport } from "./owner-transport.ts";
import type { WaitUntilContext } from "./wait-until.ts";

/** The context of a request that sends lease requests for a client. */
interface SendLoopContext extends SenderContext {
  readonly background: WaitUntilContext;
  /** Called when an attempt has ended. */
  onAttemptEnd: () => void;
}

export class OwnerClient {
  readonly #transport: OwnerTransport;
  readonly #onReply: (roundTripMs: number, isBusy: boolean) => void;
  /** The callback that wakes the request waiting in each context, if there is one. */
  readonly #wakeCallbacks = new WeakMap<WaitUntilContext, () => void>();

  /** @param onReply called for each reply to a lease request */
  constructor(env: Env, onReply: (roundTripMs: number, isBusy: boolean) => void) {
    this.#transport = new OwnerTransport(env);
    this.#onReply = onReply;
  }

  /** Sends what is due for a client in the background of this request. Cheap when nothing is due. */
  flush(client: Client, ctx: WaitUntilContext): void {
    const now = epochMs(Date.now());
    if (client.sender.isNeeded(now) && canCall(ctx, now))
      ctx.waitUntil(this.#runSendLoop(client, { since: now, background: ctx, onAttemptEnd: () => {} }));
  }

  /** Shows a client's usage to its owner for an inspection, without changing how the client is counted. */
  sendPassive({ rule, key, sender }: Client, ctx: WaitUntilContext): void {
    const now = epochMs(Date.now());
    if (canCall(ctx, now))
      ctx.waitUntil(this.#transport.send(getOwnerName(rule, key), sender.startCall(now, true), ctx));
  }

  async #runSendLoop(client: Client, context: SendLoopContext): Promise<void> {
    const { sender } = client;
    const { background } = context;
    for (;;) {
      const now = epochMs(Date.now());
      if (!canCall(background, now)) break;
      const step = sender.next(context, now, Math.random());
      if (step.kind === "done") break;
      if (step.kind === "send") background.waitUntil(this.#attempt(client, step.call, context));
      else {
        const ended = new Promise<void>((resolve) => {
          context.onAttemptEnd = resolve;
        });
        await withTimeout(ended, between(now, step.until));
      }
    }
    // A reply that arrives after the deadline is still used, and may leave more to send.
    context.onAttemptEnd = () => {
      if (sender.isNeeded(epochMs(Date.now()))) background.waitUntil(this.#runSendLoop(client, context));
    };
  }

  async #attempt(client: Client, call: SentLeaseRequest, context: SendLoopContext): Promise<void> {
    const { background } = context;
    const { rule, key, sender } = client;
    const name = getOwnerName(rule, key);
    const sentAt = epochMs(Date.now());
    let isDone = false;
    const deliver = (outcome: AttemptOutcome): void => {
      isDone = true;
      const now = epochMs(Date.now());
      if (outcome.kind === "replied")
        this.#onReply(between(sentAt, now), outcome.reply.kind === "granted" && outcome.reply.busy === true);
      sender.onAttemptEnd(call, outcome, now, Math.random());
    };
    // A lease request that the owner may hold is not batched, because it would delay the whole batch.
    if (rule.owners === 0 || call.request.patienceMs > 0)
      deliver(await this.#transport.send(name, call, background));
    else this.#transport.sendShared(name, { call, deliver }, background);
    for (let now = sentAt; !isDone && now < call.giveUpAt; now = epochMs(Date.now()))
      await sleep(getPollInterval(between(sentAt, now)));
    context.onAttemptEnd();
    this.#wakeCallbacks.get(background)?.();
  }

  /** Waits, in the request's own context, until the request should check again whether it was decided. */
  async waitForReply({ client, waiter, until }: WaitingRequest, ctx: WaitUntilContext): Promise<void> {
    const woken = new Promise<void>((resolve) => this.#wakeCallbacks.set(ctx, resolve));
    const now = epochMs(Date.now());
    await withTimeout(woken, between(now, earlier(until, client.sender.getNextPollAt(waiter, now))));
    this.#wakeCallbacks.delete(ctx);
  }
}

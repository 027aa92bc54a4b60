/**
 * The way to owners: does what a client's sender says (`shared/isolate/sender.ts`), in the background of a request.
 *
 * An Ask outlives the request that sent it: it runs under that request's `waitUntil`, and when its time is up its answer is
 * still used. No request waits for a promise that another one keeps, as the platform may let neither go on: it looks at the
 * plain data that they share, and is told at once only by what runs in its own context.
 */

import type { Env } from "../../coordinator/env.ts";
import { sleep, within } from "../../coordinator/timer.ts";
import type { Client } from "../../shared/isolate/client.ts";
import type { WaitingRequest } from "../../shared/isolate/request.ts";
import { type Call, type Context, lookPause, type Outcome } from "../../shared/isolate/sender.ts";
import { ownerName } from "../../shared/rules/owner-name.ts";
import type { Tally } from "../../shared/telemetry/tally.ts";
import { between, earlier, epochMs } from "../../shared/time.ts";
import { canCall } from "./call-budget.ts";
import { type Background, Courier } from "./courier.ts";

/** A request's context that sends for a client. */
interface Sending extends Context {
  readonly background: Background;
  /** Called when an attempt has ended. */
  again: () => void;
}

export class OwnerClient {
  readonly #courier: Courier;
  readonly #tally: Tally;
  /** What wakes the request that waits in a context, if one does. */
  readonly #sleepers = new WeakMap<Background, () => void>();

  constructor(env: Env, tally: Tally) {
    this.#courier = new Courier(env);
    this.#tally = tally;
  }

  /** Sends what is due for a client in the background of this request. Cheap when nothing is due. */
  drive(client: Client, background: Background): void {
    const now = epochMs(Date.now());
    if (client.sender.isNeeded(now) && canCall(background, now))
      background.waitUntil(this.#run(client, { since: now, background, again: () => {} }));
  }

  async #run(client: Client, context: Sending): Promise<void> {
    const { sender } = client;
    const { background } = context;
    for (;;) {
      const now = epochMs(Date.now());
      if (!canCall(background, now)) break;
      const step = sender.next(context, now, Math.random());
      if (step.kind === "over") break;
      if (step.kind === "send") background.waitUntil(this.#attempt(client, step.call, context));
      else {
        const ended = new Promise<void>((resolve) => {
          context.again = resolve;
        });
        await within(ended, between(now, step.until));
      }
    }
    // An answer that comes after the deadline is still used, and may leave something to tell.
    context.again = () => {
      if (sender.isNeeded(epochMs(Date.now()))) background.waitUntil(this.#run(client, context));
    };
  }

  async #attempt(client: Client, call: Call, context: Sending): Promise<void> {
    const { background } = context;
    const { rule, key, sender } = client;
    const name = ownerName(rule, key);
    const sentAt = epochMs(Date.now());
    let isOver = false;
    const deliver = (outcome: Outcome): void => {
      isOver = true;
      const now = epochMs(Date.now());
      if (outcome.kind === "answered") {
        this.#tally.answered(between(sentAt, now));
        if (outcome.answer.kind === "granted" && outcome.answer.busy === true) this.#tally.busy();
      }
      sender.ended(call, outcome, now, Math.random());
    };
    // One whose answer may take its time goes alone: nobody else should wait for it.
    if (rule.owners === 0 || call.ask.patienceMs > 0)
      deliver(await this.#courier.send(name, call, background));
    else this.#courier.sendShared(name, { call, deliver }, background);
    for (let now = sentAt; !isOver && now < call.giveUpAt; now = epochMs(Date.now()))
      await sleep(lookPause(between(sentAt, now)));
    context.again();
    this.#sleepers.get(background)?.();
  }

  /** Until the request should look again whether it was decided, in its own context. */
  async pause({ client, waiter, until }: WaitingRequest, background: Background): Promise<void> {
    const woken = new Promise<void>((resolve) => this.#sleepers.set(background, resolve));
    const now = epochMs(Date.now());
    await within(woken, between(now, earlier(until, client.sender.looksAt(waiter, now))));
    this.#sleepers.delete(background);
  }
}

/**
 * The request that holds the hub connection calls owners for all of the isolate's clients. Its handler may still be
 * running, and shares the platform's limit on calls. Work for very many clients is therefore spread over other requests.
 */
import { sleep } from "../../../platform/timer.ts";
import type { Client } from "../../../shared/isolate/client.ts";
import { epochMs } from "../../../shared/time.ts";
import { canCall, getCallCount } from "../owners/call-budget.ts";
import type { OwnerClient } from "../owners/owner-client.ts";
import { isBrief, type WaitUntilContext } from "../owners/wait-until.ts";

/** Half of the Free plan's limit. */
const BACKGROUND_CALLS_MAX = 500;

/** An isolate needs one request for this many records. The request's other calls count too, so this is lower. */
export const RECORDS_PER_REQUEST = 400;

/** How long clients wait for another request. A revoked lease still reaches its owner in time. */
export const HANDOVER_MS = 100;

export class BackgroundCalls {
  readonly #waiting = new Set<Client>();
  /** The clients that each request has taken. `getCallCount` lacks delayed calls, and those of other middlewares. */
  readonly #taken = new WeakMap<object, number>();
  readonly #owners: OwnerClient;

  constructor(owners: OwnerClient) {
    this.#owners = owners;
  }

  /** Sends what is due for these clients while this request has calls to spare, and leaves the rest to other requests. */
  offer(clients: readonly Client[], ctx: WaitUntilContext): void {
    for (const client of clients) if (client.sender.isNeeded(epochMs(Date.now()))) this.#waiting.add(client);
    this.takeOver(ctx);
  }

  /**
   * Sends what is due for these clients. If no other request takes the excess, this one sends that too. Otherwise
   * owners would count the leases as spent, although a paid plan allows ten times as many calls.
   */
  flush(clients: readonly Client[], ctx: WaitUntilContext): void {
    this.offer(clients, ctx);
    if (this.#waiting.size > 0)
      ctx.waitUntil(
        sleep(HANDOVER_MS).then(() => {
          for (const client of clients) this.#send(client, ctx);
        }),
      );
  }

  /** Called for every request. A brief context takes nothing, because one invocation can have any number of them. */
  onRequest(ctx: WaitUntilContext): void {
    // The request's own decision waits for this, so it takes only a few clients.
    if (this.#waiting.size > 0 && !isBrief(ctx)) this.takeOver(ctx, BACKGROUND_CALLS_MAX / 5);
  }

  /** Sends for as many waiting clients as this request has calls to spare. */
  takeOver(ctx: WaitUntilContext, max: number = BACKGROUND_CALLS_MAX): void {
    const request = ctx.request ?? ctx;
    let calls = Math.max(getCallCount(ctx), this.#taken.get(request) ?? 0);
    for (const client of this.#waiting) {
      if (calls >= max) return;
      this.#taken.set(request, ++calls);
      this.#send(client, ctx);
    }
  }

  #send(client: Client, ctx: WaitUntilContext): void {
    if (canCall(ctx, epochMs(Date.now())) && this.#waiting.delete(client)) this.#owners.flush(client, ctx);
  }
}

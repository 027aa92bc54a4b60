/**
 * The request that holds the hub connection calls owners for all of the isolate's clients. Its handler may still be
 * running, and shares the platform's limit on calls. Work for very many clients is therefore spread over other requests.
 */
import { sleep } from "../../../platform/timer.ts";
import type { Client } from "../../../shared/isolate/client.ts";
import { epochMs } from "../../../shared/time.ts";
import { canCall, getCallCount } from "../owners/call-budget.ts";
import type { OwnerClient } from "../owners/owner-client.ts";
import type { WaitUntilContext } from "../owners/wait-until.ts";

/** Half of the Free plan's limit. */
const BACKGROUND_CALLS_MAX = 500;

/** An isolate needs one request for this many records. The request's other calls count too, so this is lower. */
export const RECORDS_PER_REQUEST = 400;

/** How long clients wait for another request. A revoked lease still reaches its owner in time. */
export const HANDOVER_MS = 100;

export class BackgroundCalls {
  readonly #waiting = new Set<Client>();
  readonly #owners: OwnerClient;

  constructor(owners: OwnerClient) {
    this.#owners = owners;
  }

  /**
   * Sends what is due for these clients. If no other request takes the excess, this one sends that too. Otherwise
   * owners would count the leases as spent, although a paid plan allows ten times as many calls.
   */
  flush(clients: readonly Client[], ctx: WaitUntilContext): void {
    for (const client of clients) this.#waiting.add(client);
    this.takeOver(ctx);
    if (this.#waiting.size > 0)
      ctx.waitUntil(
        sleep(HANDOVER_MS).then(() => {
          for (const client of clients) this.#send(client, ctx);
        }),
      );
  }

  /** Sends for as many waiting clients as this request has calls to spare. Cheap if none is waiting. */
  takeOver(ctx: WaitUntilContext): void {
    if (this.#waiting.size === 0) return;
    let calls = getCallCount(ctx);
    for (const client of this.#waiting) {
      if (calls++ >= BACKGROUND_CALLS_MAX) return;
      this.#send(client, ctx);
    }
  }

  #send(client: Client, ctx: WaitUntilContext): void {
    if (canCall(ctx, epochMs(Date.now())) && this.#waiting.delete(client)) this.#owners.flush(client, ctx);
  }
}

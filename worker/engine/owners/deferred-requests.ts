/** Lets requests wait their turn while the isolate cannot take another call to an owner; see `shared/isolate/waiting/backlog.ts`. */

import { sleep } from "../../../platform/timer.ts";
import type { ClientStore } from "../../../shared/isolate/clients/clients.ts";
import type { Decision } from "../../../shared/isolate/decision.ts";
import { getPollInterval } from "../../../shared/isolate/leases/latency.ts";
import type { WaitingRequest } from "../../../shared/isolate/request-decider.ts";
import { BACKLOG_WAIT_MAX, Backlog } from "../../../shared/isolate/waiting/backlog.ts";
import type { KeyHasher } from "../../../shared/keys/key.ts";
import { ClientAddress } from "../../../shared/request/address.ts";
import { type KeyAndCost, NETWORK_PREFIX_BITS } from "../../../shared/rules/keys/request-key.ts";
import { between, type EpochMs, epochMs } from "../../../shared/time.ts";
import type { OwnerClient } from "./owner-client.ts";
import type { WaitUntilContext } from "./wait-until.ts";

/** Capacity returns only with a reply, so more frequent attempts would waste CPU time. */
const RETRY_MIN_MS = 50;

export class DeferredRequests {
  readonly #backlog = new Backlog();
  readonly #clients: ClientStore;
  readonly #owners: OwnerClient;

  constructor(clients: ClientStore, owners: OwnerClient) {
    this.#clients = clients;
    this.#owners = owners;
  }

  /**
   * Calls `decide` until the request is no longer deferred. Returns a deferred decision, which rejects the request as
   * unavailable, if the backlog is full or the request has waited too long.
   * @param since when the request arrived, or left its last queue
   */
  async retry(
    first: Decision,
    parsedRequest: KeyAndCost,
    since: EpochMs,
    ctx: WaitUntilContext,
    decide: (now: EpochMs) => Decision | WaitingRequest,
  ): Promise<Decision | WaitingRequest> {
    const slot = this.#backlog.acquire(this.#getSource(parsedRequest, ctx), epochMs(Date.now()));
    if (slot === undefined) {
      return first;
    }

    let outcome: Decision | WaitingRequest = first;
    while (outcome.kind === "decided" && outcome.deferredPart !== undefined) {
      const waitedMs = between(since, epochMs(Date.now()));
      if (waitedMs >= BACKLOG_WAIT_MAX) {
        break;
      }

      // Return what other rules had reserved.
      for (const client of outcome.due) {
        this.#owners.flush(client, ctx);
      }
      await sleep(RETRY_MIN_MS + getPollInterval(waitedMs));
      outcome = decide(epochMs(Date.now()));
    }

    this.#backlog.release(slot);
    return outcome;
  }

  /** Returns a hash of the client's network. All calls without a request are one source. */
  #getSource(parsedRequest: KeyAndCost, { request }: WaitUntilContext): number {
    const hasher = this.#clients.hashers[0] as KeyHasher;
    const ip = request?.headers.get("CF-Connecting-IP") ?? null;
    hasher.tag(parsedRequest.getNetwork?.() ?? new ClientAddress().read(ip).toKey(NETWORK_PREFIX_BITS));
    return hasher.lo;
  }
}

/**
 * A rejected request that is retried after `Retry-After` is allowed, unless the client has sent other requests in
 * between.
 */

import { between } from "../../../shared/time.ts";
import { drawBelow } from "../../tools/random.ts";
import type { Isolate } from "../isolate.ts";
import type { Request } from "../request.ts";
import { advance } from "./advance.ts";
import { getCapacity } from "./capacity.ts";
import { Checker } from "./checker.ts";

/** Within this time all usage is reported, and all unused leases are returned. */
const SETTLE_MS = 2_000;
/** A waiting request is decided within this time. */
const DECIDED_MS = 3_000;

export class RetryAfter extends Checker {
  readonly name = "retry-after";

  /**
   * After all other traffic has ended, one client uses up its limit across the isolates, is rejected, and retries at
   * the stated time.
   */
  override afterReturn(requests: readonly Request[]): void {
    const { world } = this.truth;
    const client = requests[0]?.client;
    const isolates = world.isolates.filter(({ unlimited }) => !unlimited);
    if (client === undefined || isolates.some(({ idle }) => idle)) {
      return;
    }
    const draw = (): Isolate => isolates[drawBelow(world.random, isolates.length)] as Isolate;
    advance(world, 2 * Math.max(...world.rules.map(({ window }) => window)));
    world.rules.forEach((rule, index) => {
      // An owner learns of other isolates' local allowances too late to compute an exact retry time.
      const only = draw();
      const anyone = this.truth.getUnreportedAllowance(rule) > 0 ? () => only : draw;
      const count = getCapacity(rule) + 2;
      // For a banned client, the isolate estimates the retry time of other costs. The requests are spaced so that they
      // expire one by one.
      const pauseMs = rule.blockFor === undefined ? 0 : Math.floor(rule.window / (2 * count));
      const burst = Array.from({ length: count }, () => {
        advance(world, pauseMs);
        return this.#send(anyone(), client, index, 1);
      });
      advance(world, SETTLE_MS);
      // The owner also learns too late of requests that `on_failure` allowed.
      if (burst.some(({ decision }) => decision?.how === "degraded")) {
        return;
      }
      const cost = 1 + drawBelow(world.random, Math.min(3, getCapacity(rule)));
      const isolate = anyone();
      const { decision } = this.#send(isolate, client, index, cost);
      if (decision === undefined || decision.admitted || decision.how === "degraded") {
        return;
      }
      const waitMs = between(isolate.now(), decision.retryAt);
      advance(world, waitMs);
      const again = this.#send(isolate, client, index, cost);
      // A deadline may be shorter than the round trip to the owner.
      if (again.decision?.admitted !== true && again.decision?.how !== "degraded") {
        this.fail(
          `${client} was rejected with a cost of ${cost} at ${isolate.name} under ${rule.name}, retried after the stated ${waitMs} ms, ` +
            `and was ${again.decision === undefined ? "left waiting" : `rejected (${again.decision.how})`}; ` +
            `${burst.filter((one) => one.decision?.admitted).length} had been allowed before`,
        );
      }
    });
  }

  /** Sends a request, and advances the world until it is decided. */
  #send(isolate: Isolate, client: string, rule: number, cost: number): Request {
    const request = isolate.request({ client, cost, rules: [rule] }, () => {});
    advance(this.truth.world, DECIDED_MS, () => request.decision !== undefined);
    return request;
  }
}

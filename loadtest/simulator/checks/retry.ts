/** `Retry-After` is a promise: who is denied, and comes again then, is let in, if nobody else came for the client. */

import { between } from "../../../shared/time.ts";
import { drawBelow } from "../../tools/random.ts";
import type { Isolate } from "../isolate.ts";
import type { Request } from "../request.ts";
import { getCapacity } from "./capacity.ts";
import { Checker } from "./checker.ts";
import { goOn } from "./encore.ts";
import { silenceOf } from "./truth.ts";

/** Everything that was admitted is told, and what nobody uses is back, ms. */
const SETTLE_MS = 2_000;
/** A request that has to wait is decided by then, ms. */
const DECIDED_MS = 3_000;

export class Retry extends Checker {
  readonly name = "retry";

  /** Nobody else is there any more: one client uses up its limit everywhere, is denied, and comes back as it was told. */
  override returned(requests: readonly Request[]): void {
    const { world } = this.truth;
    const client = requests[0]?.client;
    const isolates = world.isolates.filter(({ unlimited }) => !unlimited);
    if (client === undefined || isolates.some(({ idle }) => idle)) return;
    const draw = (): Isolate => isolates[drawBelow(world.random, isolates.length)] as Isolate;
    goOn(world, 2 * Math.max(...world.rules.map(({ window }) => window)));
    world.rules.forEach((rule, index) => {
      // What others admit silently an owner hears of too late to say when there is room.
      const only = draw();
      const anyone = silenceOf(rule) > 0 ? () => only : draw;
      const count = getCapacity(rule) + 2;
      // Who is barred hears of his other costs what the isolate knows: it matters that these fit one after the other.
      const pauseMs = rule.blockFor === undefined ? 0 : Math.floor(rule.window / (2 * count));
      const burst = Array.from({ length: count }, () => {
        goOn(world, pauseMs);
        return this.#send(anyone(), client, index, 1);
      });
      goOn(world, SETTLE_MS);
      // Nor does it hear in time of what is let through without it.
      if (burst.some(({ decision }) => decision?.how === "degraded")) return;
      const cost = 1 + drawBelow(world.random, Math.min(3, getCapacity(rule)));
      const isolate = anyone();
      const { decision } = this.#send(isolate, client, index, cost);
      if (decision === undefined || decision.admitted || decision.how === "degraded") return;
      const waitMs = between(isolate.now(), decision.retryAt);
      goOn(world, waitMs);
      const again = this.#send(isolate, client, index, cost);
      // A deadline may be shorter than the way to the owner.
      if (again.decision?.admitted !== true && again.decision?.how !== "degraded")
        this.fail(
          `${client} was denied ${cost} at ${isolate.name} under ${rule.name}, came again ${waitMs} ms later as it was told, ` +
            `and was ${again.decision === undefined ? "left waiting" : `denied (${again.decision.how})`}; ` +
            `${burst.filter((one) => one.decision?.admitted).length} had been admitted before`,
        );
    });
  }

  /** Sends a request, and lets the world go on until it is decided. */
  #send(isolate: Isolate, client: string, rule: number, cost: number): Request {
    const request = isolate.request({ client, cost, rules: [rule] }, () => {});
    goOn(this.truth.world, DECIDED_MS, () => request.decision !== undefined);
    return request;
  }
}

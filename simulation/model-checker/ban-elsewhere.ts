/**
 * Checks that an automatic ban holds in isolates that remember the client from before its owner forgot it. The owner's
 * epoch and version have restarted by then, so those isolates must not discard the ban's announcement as outdated.
 */

import { advance } from "../simulator/checks/advance.ts";
import { getCapacity } from "../simulator/checks/capacity.ts";
import type { Isolate } from "../simulator/isolate.ts";
import type { World } from "../simulator/world.ts";

/** A request is decided within this time, and all isolates have received the announcements that it caused. */
const SETTLE_MS = 500;

/**
 * Exceeds the limit of the first rule in `newIsolate`, and then sends one request to each other isolate. Returns the
 * violation, if there is one.
 * @param newIsolate has never seen the client. Any other isolate would send the old epoch, which the owner then exceeds.
 */
export function checkBanElsewhere(world: World, newIsolate: Isolate, client: string): string | undefined {
  const send = (isolate: Isolate, cost: number) => {
    const request = isolate.request({ client, cost, rules: [0] }, () => {});
    advance(world, SETTLE_MS);
    return request.decision;
  };
  const [rule] = world.rules;
  if (rule !== undefined) {
    send(newIsolate, getCapacity(rule));
  }
  if (send(newIsolate, 1)?.ban !== "automatic") {
    return `${client} exceeded its limit and was not banned`;
  }
  for (const isolate of world.isolates.filter((other) => other !== newIsolate)) {
    const decision = send(isolate, 1);
    if (decision?.admitted !== false) {
      return `${isolate.name} did not reject ${client}, which was banned in another isolate`;
    }
    // The claim alone gets the client rejected too, but not while the owner is unreachable.
    if (decision.how !== "blocked") {
      return `${isolate.name} had to ask the owner about the announced ban of ${client}`;
    }
  }
  return undefined;
}

/** What `on_failure = "local"` lets one isolate admit by itself: no more than the limit in any interval of one window. */
import type { Decision } from "../../../shared/isolate/decision.ts";
import type { Request } from "../request.ts";
import { getCapacity } from "./capacity.ts";
import { Checker } from "./checker.ts";
import { type Admission, TICKS_MS } from "./truth.ts";

export class Alone extends Checker {
  readonly name = "alone";

  override decided(request: Request, decision: Decision): void {
    const { client, isolate } = request;
    // Who waits for another rule meanwhile is not weighed again: together such requests may be a little more.
    if (this.truth.world.rules.length > 1) return;
    const { now } = this.truth.world.agenda;
    for (const index of this.truth.counting(request, decision)) {
      const truth = this.truth.of(index, client);
      const { rule, admissions, orders } = truth;
      const last = admissions.at(-1);
      // Where all entries are waited for an isolate has no place to remember anybody else.
      if (last?.isPaid !== false || last.life < 0 || rule.onFailure !== "local") continue;
      const start =
        truth.countsSince(isolate.clock, now) + isolate.clock.strayedSince(now - 2 * rule.window) + TICKS_MS;
      const since = Math.max(start, ...truth.daysAgain(isolate.clock));
      let sum = 0;
      for (const one of admissions)
        if (one.isolate === isolate && one.life === last.life && one.at > since && !mayBeOlder(one))
          sum += one.cost;
      // It may not have heard that another limit is over.
      const quotas = [
        ...orders.quotas(0, now),
        ...truth.changes.made.map(({ change }) => truth.changes.limitOf(change)),
      ];
      const most = Math.max(getCapacity(rule), ...quotas.map((quota) => quota.capacity));
      if (sum > most) this.fail(`${isolate.name} admitted ${sum} of ${most} to ${client} by itself`);
    }
  }
}

/** Who waited while the isolate had to forget the client is known to what it remembered before. */
const mayBeOlder = ({ life, waited }: Admission): boolean => life > 0 && waited;

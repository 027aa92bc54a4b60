/** With `on_failure = "local"`, an isolate allows at most the limit in each fixed window, or in any interval of one window. */
import type { Decision } from "../../../shared/isolate/decision.ts";
import { windowAt, windowStart } from "../../../shared/time.ts";
import type { Clock } from "../clock.ts";
import type { Request } from "../request.ts";
import { getCapacity } from "./capacity.ts";
import { Checker } from "./checker.ts";
import { type AllowedRequest, CLOCK_ROUNDING_MS, type ClientHistory } from "./ground-truth.ts";

export class LocalFallbackLimit extends Checker {
  readonly name = "local-fallback";

  override onDecision(request: Request, decision: Decision): void {
    const { client, isolate } = request;
    // A request that waits for another rule is not checked again afterwards, so such requests may slightly exceed the
    // limit together.
    if (this.truth.world.rules.length > 1) {
      return;
    }
    const { now } = this.truth.world.scheduler;
    for (const index of this.truth.listChargedRules(request, decision)) {
      const history = this.truth.of(index, client);
      const { rule, admissions, orders } = history;
      const last = admissions.at(-1);
      // If requests are waiting on all entries of its table, an isolate cannot track another client.
      if (last?.isCovered !== false || last.generation < 0 || rule.onFailure !== "local") {
        continue;
      }
      const start =
        getCountStart(history, isolate.clock, now) +
        isolate.clock.getErrorSince(now - 2 * rule.window) +
        CLOCK_ROUNDING_MS;
      const since = Math.max(start, ...history.listPeriodRestarts(isolate.clock));
      let sum = 0;
      for (const one of admissions) {
        if (
          one.isolate === isolate &&
          one.generation === last.generation &&
          // A request that has waited in vain counts from its arrival.
          (one.isCovered ? one.at : one.arrivedAt) > since &&
          !mayBeInEvictedRecord(one)
        ) {
          sum += one.cost;
        }
      }
      // The isolate may have missed the end of an override or a rule change.
      const quotas = [
        ...orders.quotas(0, now),
        ...history.changes.made.map(({ change }) => history.changes.getLimit(change)),
      ];
      const max = Math.max(getCapacity(rule), ...quotas.map((quota) => quota.capacity));
      if (sum > max) {
        this.fail(
          `${isolate.name} allowed ${sum} for ${client} in its local fallback, under a limit of ${max}`,
        );
      }
    }
  }
}

/** A request that waited while the isolate evicted the client may have been counted in the previous record. */
const mayBeInEvictedRecord = ({ generation, waited }: AllowedRequest): boolean => generation > 0 && waited;

/** Unlike the local allowance, the fallback resets with every fixed window, as the owner's counter does. */
function getCountStart(history: ClientHistory, clock: Clock, now: number): number {
  const { algorithm, calendar } = history.rule;
  if (algorithm !== "fixed-window" || calendar !== undefined) {
    return history.getWindowStart(clock, now);
  }
  const alignment = history.getAlignmentAt(now);
  return windowStart(alignment, windowAt(alignment, clock.now())) - clock.aheadMs;
}

/** Counts a request once, although both a middleware and calls from its handler decide it. */
import type { Decision } from "../../shared/isolate/decision.ts";
import type { MiddlewarePass } from "../../worker/http/middleware/limiter-result.ts";
import { findCountedDecision, replacesDecision } from "./counted-decisions.ts";
import type { Tally } from "./logic/tally.ts";

/** Counts a call's decision in place of the request's earlier one, unless that is more important. */
export function countCall(tally: Tally, decision: Decision, pass: MiddlewarePass): void {
  const earlier = findCountedDecision(pass);
  if (earlier !== undefined && !replacesDecision(decision, earlier)) {
    return;
  }

  if (earlier === undefined) {
    pass.config.limiter?.plugins.retractDecision?.();
  } else {
    earlier.retract();
  }

  tally.countDecision(decision);
  const retract = (): void => {
    pass.countedCall = undefined;
    tally.retractDecision(decision);
  };
  pass.countedCall = { decision, retract };
}

/** Makes the metrics count a request once, however many middlewares and calls decide it. */
import type { Decision } from "../../shared/isolate/decision.ts";
import { NEVER } from "../../shared/time.ts";
import type { CountedDecision, MiddlewarePass } from "../../worker/http/middleware/limiter-result.ts";

/** Ranks decisions as `getPartPriority` ranks the rules of one middleware. A shadow rule's rejection has a retry time. */
function getPriority({ admitted, retryAt, how }: Decision): number {
  if (!admitted || retryAt !== NEVER) {
    return 3;
  }
  return how === "degraded" ? 2 : Number(how === "owner");
}

function getOwnDecision(pass: MiddlewarePass): CountedDecision | undefined {
  const { decision, config, isRetracted } = pass;
  const retractDecision = config.limiter?.plugins.retractDecision;
  if (decision === undefined || decision.isUnreported || retractDecision === undefined || isRetracted) {
    return undefined;
  }

  const retract = (): void => {
    pass.isRetracted = true;
    retractDecision(decision);
  };
  return { decision, retract };
}

/** Searches a pass, the calls during it, and the passes before it. */
export const findCountedDecision = (pass: MiddlewarePass | undefined): CountedDecision | undefined =>
  pass && (pass.countedCall ?? getOwnDecision(pass) ?? findCountedDecision(pass.previous?.requestContext));

/** In a tie the later, more specific decision wins. */
export const replacesDecision = (later: Decision, earlier: CountedDecision): boolean =>
  getPriority(later) >= getPriority(earlier.decision);

/** Keeps the more important of this middleware's decision and the earlier one. */
export function keepOneDecision(pass: MiddlewarePass): void {
  const current = pass.previous && getOwnDecision(pass);
  const earlier = current && findCountedDecision(pass.previous?.requestContext);
  if (current !== undefined && earlier !== undefined) {
    (replacesDecision(current.decision, earlier) ? earlier : current).retract();
  }
}

/** Makes the metrics count a request once, however many middlewares decide it. */
import type { Decision } from "../../shared/isolate/decision.ts";
import { NEVER } from "../../shared/time.ts";
import type { MiddlewarePass } from "./middleware/limiter-result.ts";

/** Ranks decisions as `getPartPriority` ranks the rules of one middleware. A shadow rule's rejection has a retry time. */
function getPriority({ admitted, retryAt, how }: Decision): number {
  if (!admitted || retryAt !== NEVER) {
    return 3;
  }
  return how === "degraded" ? 2 : Number(how === "owner");
}

const isInMetrics = ({ decision, config, isRetracted }: MiddlewarePass): boolean =>
  decision !== undefined &&
  !decision.isUnreported &&
  config.limiter?.plugins.retractDecision !== undefined &&
  !isRetracted;

/** Keeps the more important of this decision and the earlier one. In a tie the later, more specific middleware wins. */
export function keepOneDecision(current: MiddlewarePass): void {
  let result = current.previous;
  while (result !== undefined && !isInMetrics(result.requestContext)) {
    result = result.previous;
  }
  if (result === undefined || !isInMetrics(current)) {
    return;
  }

  const earlier = result.requestContext;
  const dropped =
    getPriority(current.decision as Decision) < getPriority(earlier.decision as Decision) ? current : earlier;
  dropped.isRetracted = true;
  dropped.config.limiter?.plugins.retractDecision?.(dropped.decision as Decision);
}

/** Stands in for the limiter of a new isolate that cannot read its secrets from the Secrets Store. */

import type { Decision } from "../../shared/isolate/decision.ts";
import { rejectIfFailsClosed } from "../../shared/isolate/request-decider.ts";
import { Limiter } from "./limiter.ts";
import type { RequestToDecide } from "./pipeline.ts";

/**
 * It matches requests as usual, but counts nothing, because it cannot hash keys as the other isolates do. It rejects a
 * request if one of its rules fails closed.
 */
export class SuspendedLimiter extends Limiter {
  override keepHubConnected(): void {}

  protected override runPipeline({ set, arrivedAt }: RequestToDecide): Decision | undefined {
    return rejectIfFailsClosed(set, arrivedAt);
  }
}

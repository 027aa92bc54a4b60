/** Stands in for the limiter of a new isolate that cannot read its secrets from the Secrets Store. */

import type { Decision } from "../../shared/isolate/decision.ts";
import { rejectIfFailsClosed } from "../../shared/isolate/request-decider.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import type { EpochMs } from "../../shared/time.ts";
import { Limiter } from "./limiter.ts";

/**
 * It matches requests as usual, but counts nothing, because it cannot hash keys as the other isolates do. It rejects a
 * request if one of its rules fails closed.
 */
export class SuspendedLimiter extends Limiter {
  override keepHubConnected(): void {}

  protected override runPipeline(set: RuleSet, _requested: unknown, now: EpochMs): Decision | undefined {
    return rejectIfFailsClosed(set, now);
  }
}

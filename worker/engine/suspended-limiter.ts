/** Stands in for the limiter of a new isolate that cannot read its secrets from the Secrets Store. */
import { createAdmission, type Decision } from "../../shared/isolate/decision.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import { after, durationMs, type EpochMs } from "../../shared/time.ts";
import { Limiter } from "./limiter.ts";

/**
 * It matches requests as usual, but counts nothing, because it cannot hash keys as the other isolates do. It rejects a
 * request if one of its rules fails closed.
 */
export class SuspendedLimiter extends Limiter {
  override keepHubConnected(): void {}

  protected override runPipeline(
    { enforced }: RuleSet,
    _requested: unknown,
    now: EpochMs,
  ): Decision | undefined {
    const rule = enforced.find(({ onFailure }) => onFailure === "closed");
    if (rule === undefined) return undefined;
    const retryAt = after(now, durationMs(1_000));
    return { ...createAdmission(rule), admitted: false, how: "degraded", unavailable: true, retryAt };
  }
}

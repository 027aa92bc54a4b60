/** Reports the decision on a reservation to the metrics and the observers, as the limiter does for `limit`. */
import { createAdmission } from "../../shared/isolate/decision.ts";
import { fromExplicitKeys } from "../../shared/rules/request-key.ts";
import { NEVER } from "../../shared/time.ts";
import type { NamedKeys, ResolvedRequest } from "./named-keys.ts";
import { buildOutcome, type RuleVerdict } from "./outcome.ts";

export function reportReservation(keys: NamedKeys, request: ResolvedRequest, verdict: RuleVerdict): void {
  const { index, rule, cost, limit = "unknown", calendar } = request;
  const { admitted, how, retryAt = NEVER, bannedNetwork } = verdict;
  const { limiter, localIndex } = keys.locate(index);
  const quotas = keys.isEnforced(index) ? buildOutcome(rule, verdict).known : [];
  const isCounted = keys.decideWithoutOwner(request) !== true;
  limiter.reportDecision(
    isCounted ? { ...createAdmission(rule, quotas), admitted, how, retryAt, bannedNetwork } : undefined,
    limiter.noRules.withRule(localIndex),
    fromExplicitKeys(new Map([[localIndex, { ...keys.resolve(request), cost, limit, calendar }]])),
    keys.background,
  );
}

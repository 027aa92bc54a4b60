/** The facts about a rule that only the dashboard needs, to offer the actions that work. */
import { canHaveCredits } from "../../../shared/rules/costs/credits.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import type { RuleLookup } from "../../../worker/operations/rule-names.ts";
import type { LiveRule } from "../logic/dashboard-stream.ts";

export function describeForPage(handle: RuleHandle, rules: RuleLookup): Partial<LiveRule> {
  const counters = rules.listCounters(handle.rule.name).map(({ rule }) => rule);
  const hasPlanCounters = counters.some(({ plan }) => plan?.name !== undefined);

  return {
    ...(handle.countsAddresses && { countsAddresses: true }),
    ...(handle.countsRequests && !handle.hasKeyFunction && { readsKeys: true }),
    ...(counters.every(canHaveCredits) && { topUp: hasPlanCounters ? "quota" : "credits" }),
    ...(handle.rule.enforceOff && { enforceOff: true }),
  };
}

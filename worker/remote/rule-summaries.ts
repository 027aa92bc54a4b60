/** Describes rules for the HTTP API, the dashboard and the service binding. */
import { toConfiguredAlgorithm } from "../../shared/algorithms/table.ts";
import { getMaxLimit, getMaxReplacementLimit } from "../../shared/rules/bounds/capacity.ts";
import { explainBound } from "../../shared/rules/bounds/guarantee.ts";
import { getVariantId } from "../../shared/rules/ids/variant-id.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getWindowAlignment } from "../../shared/rules/window-alignment.ts";
import { epochMs } from "../../shared/time.ts";
import type { RuleSummary } from "./results.ts";

/** An override applies to all plans of a rule, so it must fit each of them. */
function describeMaxOverride(rule: Rule, rules: readonly Rule[]): Pick<RuleSummary, "maxOverride"> {
  const maxOverride = Math.min(...rules.filter(({ name }) => name === rule.name).map(getMaxReplacementLimit));
  return maxOverride < getMaxLimit(rule, rule.window) ? { maxOverride } : {};
}

export function summarizeRules(rules: readonly Rule[]): readonly RuleSummary[] {
  return rules.map((rule) => ({
    name: rule.name,
    version: rule.ruleId,
    ...(rule.sharesId === true && { variantId: getVariantId(rule) }),
    ...(rule.plan?.name !== undefined && { plan: rule.plan.name }),
    limit: rule.limit,
    ...describeMaxOverride(rule, rules),
    windowMs: getWindowAlignment(rule, 0, epochMs(Date.now())).lengthMs,
    calendar: rule.calendar,
    // An automatic threshold starts at its highest value, which is the one displayed.
    threshold: rule.threshold,
    // JSON leaves out the fields that are `undefined`.
    excessMax: rule.excessMax,
    lease: rule.lease,
    grace: rule.grace,
    spread: rule.spread ?? "auto",
    algorithm: toConfiguredAlgorithm(rule.algorithm, rule.atOnce),
    mode: rule.mode,
    guarantee: explainBound(rule),
    ...(rule.usage === true && { usage: true as const }),
    onFailure: rule.onFailure,
  }));
}

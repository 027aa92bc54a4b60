/**
 * Applies the results of the application's callbacks to the rules that match a request: a key, a plan, a
 * numeric limit, or a refusal.
 */
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import type { RequestAttributes } from "../../shared/request/attributes.ts";
import { isPreflight } from "../../shared/request/preflight.ts";
import type { CountedRequest } from "../../shared/rules/request-key.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import { findPlanRule, RuleLookup } from "../calls/rule-names.ts";
import type { CountingOverrides, Limiter } from "../limiter.ts";
import { type CustomKey, REFUSE } from "../small-body.ts";

/** The result of the application's callbacks for one request under one rule. */
export interface CallbackOverride {
  readonly key: CustomKey;
  /**
   * `null` selects the rule's limit. `undefined` means that the callback failed or was not called, and the
   * client keeps its current limit.
   */
  readonly limit?: number | string | null;
}

/**
 * @param getOverride called once for each rule, because a decision reads a key several times and must always
 *   get the same one
 */
export function createRuleOverrides(
  limiter: Limiter,
  getOverride: (rule: Rule) => CallbackOverride | Promise<CallbackOverride>,
): Required<Pick<CountingOverrides, "keyOf" | "limits" | "rulesFor">> {
  const keys = new Map<number, string>();
  const limits = new Map<number, RequestLimit>();

  const apply = (
    set: RuleSet,
    overrides: readonly CallbackOverride[],
    requested: CountedRequest,
  ): RuleSet => {
    // A CORS preflight has neither body nor credentials. Refusing it would block the actual request that
    // follows.
    const isCorsPreflight = isPreflight(requested.attributes as RequestAttributes);
    const indexes: number[] = [];
    let refused = set;
    for (const [position, { key, limit }] of overrides.entries()) {
      const index = findPlanIndex(limiter, set.indexes[position] as number, limit);
      indexes.push(index);
      if (key === REFUSE && !isCorsPreflight) refused = refused.withRejection(index);
      else if (key && key !== REFUSE) keys.set(index, key);
      if (limit === undefined) limits.set(index, "unknown");
      else if (typeof limit === "number" && !(limit === 0 && isCorsPreflight)) limits.set(index, limit);
    }
    if (refused.refusedBy !== undefined) return refused;
    // The plans of a rule are adjacent, so the indexes are still sorted.
    const isSame = indexes.every((index, position) => index === set.indexes[position]);
    return isSame ? set : indexes.reduce((combined, index) => combined.withRule(index), limiter.noRules);
  };

  return {
    keyOf: (ruleIndex) => keys.get(ruleIndex),
    limits,
    rulesFor(set, requested) {
      const overrides = set.indexes.map((index) => getOverride(limiter.rules[index] as Rule));
      if (!overrides.some((override) => override instanceof Promise))
        return apply(set, overrides as CallbackOverride[], requested);
      // `requested` is reused for other requests in the meantime.
      const copy = requested.copy();
      return Promise.all(overrides).then((resolved) => apply(set, resolved, copy));
    },
  };
}

/**
 * Returns the index of the plan that `limit` selects. A numeric limit uses the rule for clients without a
 * plan.
 */
function findPlanIndex({ rules }: Limiter, index: number, limit: CallbackOverride["limit"]): number {
  const { plan, name } = rules[index] as Rule;
  if (plan === undefined || limit === undefined || limit === null) return index;
  const variants = new RuleLookup(rules).listByName(name);
  return (typeof limit === "string" ? findPlanRule(variants, limit) : variants[0]).index;
}

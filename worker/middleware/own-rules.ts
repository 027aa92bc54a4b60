/** Applies what a site's code says of a request to the rules that cover it: a key, a plan, a number as the limit, or a refusal. */
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import { isPreflight } from "../../shared/request/preflight.ts";
import type { Traits } from "../../shared/request/traits.ts";
import type { Countable } from "../../shared/rules/requested.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import type { RuleSet } from "../../shared/rules/rule-set.ts";
import { planNamed, RuleNames } from "../api/rule-names.ts";
import type { CountedAs, Limiter } from "../limiter.ts";
import { type OwnKey, REFUSE } from "../small-body.ts";

/** What the site's code says of a request under one rule. */
export interface OwnWord {
  readonly key: OwnKey;
  /** `null` for the rule's limit. `undefined` if the code failed or was not asked: then the client keeps the limit that it has. */
  readonly limit?: number | string | null;
}

/** @param ask is called once for each rule: a decision reads a key several times, and must not read two */
export function ownRules(
  limiter: Limiter,
  ask: (rule: Rule) => OwnWord | Promise<OwnWord>,
): Required<Pick<CountedAs, "keyOf" | "limits" | "rulesFor">> {
  const keys = new Map<number, string>();
  const limits = new Map<number, RequestLimit>();

  const apply = (set: RuleSet, words: readonly OwnWord[], requested: Countable): RuleSet => {
    // A preflight has neither body nor credentials: refusing it would keep out the request after it.
    const isAsking = isPreflight(requested.traits as Traits);
    const indexes: number[] = [];
    let refused = set;
    for (const [at, { key, limit }] of words.entries()) {
      const index = variantOf(limiter, set.indexes[at] as number, limit);
      indexes.push(index);
      if (key === REFUSE && !isAsking) refused = refused.refusing(index);
      else if (key && key !== REFUSE) keys.set(index, key);
      if (limit === undefined) limits.set(index, "unknown");
      else if (typeof limit === "number" && !(limit === 0 && isAsking)) limits.set(index, limit);
    }
    if (refused.refusedBy !== undefined) return refused;
    // The plans of a rule stand next to each other, so the indexes are still in order.
    const isSame = indexes.every((index, at) => index === set.indexes[at]);
    return isSame ? set : indexes.reduce((all, index) => all.and(index), limiter.noRules);
  };

  return {
    keyOf: (ruleIndex) => keys.get(ruleIndex),
    limits,
    rulesFor(set, requested) {
      const words = set.indexes.map((index) => ask(limiter.rules[index] as Rule));
      if (!words.some((word) => word instanceof Promise)) return apply(set, words as OwnWord[], requested);
      // Other requests are read into `requested` meanwhile.
      const copy = requested.copy();
      return Promise.all(words).then((all) => apply(set, all, copy));
    },
  };
}

/** The index of the plan that a limit means. Numbers count under the rule for clients without a plan. */
function variantOf({ rules }: Limiter, index: number, limit: OwnWord["limit"]): number {
  const { plan, name } = rules[index] as Rule;
  if (plan === undefined || limit === undefined || limit === null) return index;
  const variants = new RuleNames(rules).named(name);
  return (typeof limit === "string" ? planNamed(variants, limit) : variants[0]).index;
}

/** Rules as callers name them. One name stands for several rules where each plan has its own. */
import type { RuleChange } from "../../shared/protocol/change.ts";
import { quote } from "../../shared/quote.ts";
import { explainBound } from "../../shared/rules/bound.ts";
import { planTest } from "../../shared/rules/conditions.ts";
import { gridOf } from "../../shared/rules/grid.ts";
import { isOfPlan } from "../../shared/rules/lists.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { getVariantId } from "../../shared/rules/variant-id.ts";
import { epochMs } from "../../shared/time.ts";
import type { RuleSummary } from "./answers.ts";
import { BadRequest, type LimitRequest } from "./limit-request.ts";

/** A rule, and its place among the limiter's. */
export interface PlacedRule {
  readonly index: number;
  readonly rule: Rule;
}

/** @param rules of one name: the first is for clients without a plan */
export const planNamed = (rules: readonly [PlacedRule, ...PlacedRule[]], plan: string): PlacedRule =>
  rules.find(({ rule }) => rule.plan?.name === plan) ??
  rules.find(({ rule }) => rule.plan !== undefined && planTest(rule.plan)(plan)) ??
  rules[0];

export class RuleNames {
  readonly #rules: readonly Rule[];

  constructor(rules: readonly Rule[]) {
    this.#rules = rules;
  }

  /** The rules of a name, at least one. Throws `BadRequest` for a name that no rule has. */
  named(name: string): readonly [PlacedRule, ...PlacedRule[]] {
    const [first, ...others] = this.#rules.flatMap((rule, index) =>
      rule.name === name ? [{ index, rule }] : [],
    );
    if (first !== undefined) return [first, ...others];
    const names = [...new Set(this.#rules.map((rule) => rule.name))].join(", ");
    throw new BadRequest(`found rule ${quote(name)}; the rules are ${names}`, "unknown-rule");
  }

  /** One rule for each counter that a client can have under a name. Plans that share the rule's counter are left out. */
  listCounters(name: string): readonly PlacedRule[] {
    return this.named(name).filter(({ rule }) => rule.sharesId !== true);
  }

  /** True if a temporary change is for one of these rules. */
  hasTarget({ ruleVersion }: Pick<RuleChange, "ruleVersion">): boolean {
    return this.#rules.some((rule) => getVariantId(rule) === ruleVersion);
  }

  /** The rule that a request falls under: of its plan, or of the one that its key is in. An unlisted plan has the rule's own limit. */
  of({ rule: name, plan, key }: LimitRequest): PlacedRule {
    const rules = this.named(name);
    return plan === undefined
      ? (rules.find(({ rule }) => isOfPlan(rule, key)) ?? rules[0])
      : planNamed(rules, plan);
  }

  /** The rule of a version; `undefined` if it has changed since. */
  ofVersion(version: string): Rule | undefined {
    return this.#rules.find((rule) => rule.version === version);
  }

  /** The first rule of a name that keeps clients' usage. */
  metered(name: string): PlacedRule {
    const found = this.named(name).find(({ rule }) => rule.usage === true);
    if (found !== undefined) return found;
    throw new BadRequest(`found rule ${quote(name)}, which keeps no usage; it does with usage = true`);
  }

  /** All rules, as people are shown them. */
  summaries(): readonly RuleSummary[] {
    return this.#rules.map((rule) => ({
      name: rule.name,
      version: rule.version,
      ...(rule.sharesId === true && { variantId: getVariantId(rule) }),
      ...(rule.plan?.name !== undefined && { plan: rule.plan.name }),
      limit: rule.limit,
      windowMs: gridOf(rule, 0, epochMs(Date.now())).lengthMs,
      calendar: rule.calendar,
      // An automatic threshold begins with the highest value, which is shown.
      threshold: rule.threshold,
      // JSON leaves out the fields that are `undefined`.
      excessMax: rule.excessMax,
      lease: rule.lease,
      grace: rule.grace,
      strict: rule.strict,
      spread: rule.spread,
      algorithm: rule.atOnce === true ? "concurrent" : rule.algorithm,
      mode: rule.mode,
      guarantee: explainBound(rule),
      ...(rule.usage === true && { usage: true as const }),
      onFailure: rule.onFailure,
    }));
  }
}

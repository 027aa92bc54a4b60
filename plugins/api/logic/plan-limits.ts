/** What a temporary limit for a whole rule means for its plans. The API applies this, and the dashboard previews it. */
import type { Calendar } from "../../../shared/calendar.ts";
import type { RuleChange } from "../../../shared/protocol/change.ts";

/** A rule or one of its plans as it is deployed, and its temporary change. */
export interface Variant {
  readonly rule: { readonly limit: number; readonly calendar?: Pick<Calendar, "unit"> | undefined };
  readonly previous: Pick<RuleChange, "id" | "limit"> | undefined;
}

export const hasOtherWindow = (plan: Variant, base: Variant): boolean =>
  plan.rule.calendar?.unit !== base.rule.calendar?.unit;

/** False if the plan has no change, or only its part of the whole rule's change. */
export const hasOwnChange = (plan: Variant, base: Variant): boolean =>
  plan.previous !== undefined && plan.previous.id !== base.previous?.id;

export const getCurrentLimit = ({ rule, previous }: Variant): number => previous?.limit ?? rule.limit;

/**
 * Returns the limit of a plan after its whole rule has got a temporary limit. Raising a rule lowers no plan, and lowering a
 * rule raises no plan. A plan that an operator has lowered separately stays that low.
 */
export function getPlanLimit(newLimit: number, plan: Variant, base: Variant): number {
  const deployed = plan.rule.limit;
  const own = hasOwnChange(plan, base) ? plan.previous?.limit : undefined;
  // Only 0 means the same in every window.
  if (newLimit > 0 && hasOtherWindow(plan, base)) {
    return own ?? deployed;
  }

  const shared = newLimit > base.rule.limit ? Math.max(newLimit, deployed) : Math.min(newLimit, deployed);
  if (own === undefined) {
    return shared;
  }
  if (newLimit <= getCurrentLimit(base)) {
    return Math.min(own, shared);
  }
  return own < deployed ? own : Math.max(own, shared);
}

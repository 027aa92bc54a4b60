/** Suggests the limit of an override. An override has its rule's window, whatever the client's plan is. Pure. */
import { getNominalWindow } from "../../../../shared/entries/override-rate.ts";
import { LIMIT_MAX } from "../../../../shared/rules/bounds/limit-max.ts";
import type { LiveRule } from "../../../api/logic/dashboard-stream.ts";
import { isUnlimited } from "../admin.ts";

/**
 * Returns twice as much as the client can use in the rule's window today, or `undefined` if that has no bound.
 * @param current the client's limit and window
 */
export function suggestOverride(current: LiveRule, rule: LiveRule): number | undefined {
  const [ownUnit, unit] = [current.calendar?.unit, rule.calendar?.unit];
  if (isUnlimited(current.limit, rule) || (unit === "forever" && ownUnit !== unit)) {
    return undefined;
  }

  const periods = ownUnit === unit ? 1 : Math.ceil(getNominalWindow(unit, 1) / getNominalWindow(ownUnit, 1));
  return Math.min(LIMIT_MAX, Math.max(1, 2 * current.limit * periods));
}

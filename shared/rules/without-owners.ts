/** Variants of a rule for an isolate that lacks its connection to the owners or to the hub. */
import type { Rule } from "./rule-types.ts";

/** Returns a rule under which the owner decides every request. */
export const removeLocalQuota = ({ excessMax: _, ...rule }: Rule): Rule => ({
  ...rule,
  threshold: 1,
  grace: 0,
  lease: 0,
});

/**
 * Returns a rule whose owners are always unreachable, so that `onFailure` decides. A rule that fails closed also loses
 * its local allowance, which no owner would ever charge.
 */
export const withoutOwners = (rule: Rule, onFailure: Rule["onFailure"] = rule.onFailure): Rule => ({
  ...(onFailure === "closed" ? removeLocalQuota(rule) : rule),
  onFailure,
  spread: "off",
  lacksOwners: true,
});

/** How a rule's own fields make it treat CORS preflights. */
import type { Rule } from "../rule-types.ts";

/** True for a rule or a plan only for `OPTIONS`, whose purpose is to count preflights. */
export const isOnlyForPreflights = ({ plan, match }: Rule): boolean =>
  plan?.name === "OPTIONS" || match.methods?.join() === "OPTIONS";

/** True if the rule does not count a preflight to which the handler only responds with CORS headers. */
export const givesPreflightsBack = (rule: Rule): boolean =>
  rule.count !== undefined && !isOnlyForPreflights(rule);

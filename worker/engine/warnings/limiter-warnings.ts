import type { Rule } from "../../../shared/rules/rule.ts";
import { type AmbiguousKeyWarning, createAmbiguousKeyWarning } from "./ambiguous-key-warning.ts";
import { HiddenIpWarnings } from "./hidden-ip-warnings.ts";
import { UnreadCostWarnings } from "./unread-costs.ts";

/** The warnings that requests can cause. A limiter logs each problem once. */
export interface LimiterWarnings {
  readonly ambiguousKey: AmbiguousKeyWarning;
  readonly hiddenIp: HiddenIpWarnings;
  readonly unreadCosts: UnreadCostWarnings;
}

/** @param onUnreadCost called for every request whose cost could not be read */
export const createWarnings = (rules: readonly Rule[], onUnreadCost: () => void): LimiterWarnings => ({
  ambiguousKey: createAmbiguousKeyWarning(rules),
  hiddenIp: new HiddenIpWarnings(),
  unreadCosts: new UnreadCostWarnings(onUnreadCost),
});

/** Turns a rule's decision into the event that the auditor compares with its exact count. */

import type { AuditEvent } from "../../../shared/isolate/claims/sample-buffer.ts";
import { getClientWindow, type RulePart } from "../../../shared/isolate/part.ts";
import { dependsOnResponse } from "../../../shared/rules/costs/response-cost.ts";
import type { EpochMs } from "../../../shared/time.ts";

/**
 * Returns `undefined` for what the exact count cannot model: rules that depend on the response or that queue
 * requests, and clients with an anchor. A cost that could never fit is skipped too, because it reveals nothing
 * about the counter.
 */
export function buildAuditEvent(part: RulePart, isDenied: boolean, now: EpochMs): AuditEvent | undefined {
  const { index, limits, hi, lo, cost, settled, client } = part;
  const { rule, capacity, change, codeLimit } = limits;
  // An auditor judges a window when it ends, and knows only one window for each rule.
  const hasNoFixedEnd = rule.calendar?.unit === "forever" || rule.windows !== undefined;
  if (dependsOnResponse(rule) || rule.waitMax !== undefined || hasNoFixedEnd) {
    return undefined;
  }
  if (getClientWindow(part).calendar?.anchor !== undefined || cost > capacity) {
    return undefined;
  }
  const admitted = settled?.how === "degraded" ? "unowned" : "admitted";
  // The exact count models a rule's automatic bans, but not escalating bans.
  const isModelled = rule.blockFor !== undefined && rule.blockAgain === undefined;
  const isBanned = !isModelled && client !== undefined && client.lease.blocks.isBanned(now);
  const hasOwnLimit =
    codeLimit !== undefined ||
    rule.sharesId === true ||
    client?.lease.blocks.getOverride(now) !== undefined ||
    Boolean(client?.lease.blocks.getTopUp(now));
  return {
    ruleIndex: index,
    hi,
    lo,
    at: settled?.chargedAt ?? now,
    cost,
    outcome: isDenied ? "denied" : admitted,
    isOverridden: isBanned || change !== undefined || hasOwnLimit,
  };
}

/** Converts the decisions of isolates and owners to the form that callers get. */

import { getUsageExpiry } from "../../shared/calendar.ts";
import { getRetrySeconds } from "../../shared/forever.ts";
import type { Decision, Quota } from "../../shared/isolate/decision.ts";
import type { CommandResult } from "../../shared/protocol/command-result.ts";
import { withLimit } from "../../shared/protocol/limit.ts";
import { getCapacity, type Rule } from "../../shared/rules/rule.ts";
import { type EpochMs, epochMs } from "../../shared/time.ts";
import type { LimitDecision, RejectionReason, RuleQuota } from "./results.ts";

export const toRuleQuota = ({ rule, limit, remaining, resetAt }: Quota): RuleQuota => ({
  ...{ rule: rule.name, limit, remaining, resetAt },
});

export function toLimitDecision(decision: Decision, rule: Rule): LimitDecision {
  const quota = decision.quotas.find((candidate) => candidate.rule === rule);
  const limit = quota?.limit ?? rule.limit;
  const now = epochMs(Date.now());
  return {
    admitted: decision.admitted,
    how: decision.how,
    rule: rule.name,
    limit,
    ...(quota !== undefined && { remaining: quota.remaining, resetAt: quota.resetAt }),
    ...(!decision.admitted && { reason: getReason(decision, limit) }),
    ...(!decision.admitted &&
      decision.isDenyListed !== true &&
      decision.tooLarge !== true &&
      describeRetry(decision.retryAt, now)),
  };
}

/** Returns the field `retryAfterSeconds`, unless the client is rejected permanently. */
export function describeRetry(retryAt: EpochMs, now: EpochMs): Pick<LimitDecision, "retryAfterSeconds"> {
  const retryAfterSeconds = getRetrySeconds(retryAt, now);
  return retryAfterSeconds === undefined ? {} : { retryAfterSeconds };
}

function getReason({ unavailable, isDenyListed, tooLarge, ban }: Decision, limit: number): RejectionReason {
  if (unavailable) return "unavailable";
  if (isDenyListed === true || limit === 0) return "denied";
  if (tooLarge === true) return "too-large";
  return ban === undefined ? "limit" : "blocked";
}

/** Returns why an owner rejects a request. An owner of version 0.1.0 does not report the ban of a key that has also used up its quota. */
export function getOwnerReason(
  { limit, count, blockedUntil, bannedUntil }: CommandResult,
  tooLarge: boolean,
): RejectionReason {
  if (limit === 0) return "denied";
  if (tooLarge) return "too-large";
  return (bannedUntil === undefined ? blockedUntil && count < limit : bannedUntil) ? "blocked" : "limit";
}

/** Returns the largest cost that can fit, now or after a temporary limit has ended. */
export const getLargestCost = (rule: Rule, currentLimit: number): number =>
  Math.max(getCapacity(rule), getCapacity(withLimit(rule, currentLimit, rule.window)));

/** An unused quota has nothing to reset, so its counter reports the current time. For a calendar quota, people expect the end of the period. */
export const getResetAt = (
  rule: Rule,
  { resetAt, count, periodStart }: Pick<CommandResult, "resetAt" | "count" | "periodStart">,
  now: EpochMs,
): EpochMs =>
  rule.calendar !== undefined && count <= 0 && periodStart === undefined
    ? getUsageExpiry(rule, now)
    : resetAt;

/** Converts decisions and owners' replies to `LimitResult`. */
import { type Env, isEnabled } from "../../platform/env.ts";
import type { ClientCalendar } from "../../shared/calendar.ts";
import type { Decision, Quota } from "../../shared/isolate/decision.ts";
import type { DecisionSource } from "../../shared/isolate/decision-source.ts";
import type { LocalLimits } from "../../shared/isolate/local-limits.ts";
import { createPart } from "../../shared/isolate/part.ts";
import { estimateQuota } from "../../shared/isolate/quota-estimate.ts";
import type { KeyHasher, KeyMessage } from "../../shared/keys/key.ts";
import type { CommandResult } from "../../shared/protocol/command-result.ts";
import type { RequestLimit } from "../../shared/protocol/limit.ts";
import { getCapacity, isEnforced, type Rule } from "../../shared/rules/rule.ts";
import { epochMs } from "../../shared/time.ts";
import { describeRetry, getOwnerReason, getResetAt, toLimitDecision } from "../calls/limit-decision.ts";
import type { LimitDecision } from "../calls/results.ts";
import type { Limiter } from "../limiter.ts";
import type { RequestContext } from "../request-context.ts";
import type { LimitQuota, LimitResult } from "./result-types.ts";

const SOURCES: Readonly<Record<DecisionSource, LimitResult["source"]>> = {
  credit: "local",
  blocked: "local",
  owner: "owner",
  degraded: "fallback",
};

/**
 * Returns a key's quota as far as this isolate knows it. A decision omits such a quota if the rule is in shadow mode, or if it has a
 * long window and the owner has not replied yet.
 * @param limit `undefined` selects the plan under which this isolate began to count the key
 */
export function estimateLocalQuota(
  { clients }: Limiter,
  index: number,
  key: KeyMessage,
  limit: RequestLimit | undefined,
  calendar: ClientCalendar | undefined,
): Quota {
  const now = epochMs(Date.now());
  const hasher = clients.hashers[index] as KeyHasher;
  hasher.tag(key);
  const { hi, lo } = hasher;
  const slot = clients.table.lookup(hi, lo);
  const client = slot < 0 ? undefined : clients.getRecordAt(slot);
  const used = slot < 0 || client !== undefined ? 0 : clients.table.used(slot, now);
  const planIndex = limit === undefined && slot >= 0 ? clients.table.getRuleIndex(slot) : index;
  const limits = (clients.localLimits[planIndex] as LocalLimits).forRequest(
    limit ?? "rule",
    undefined,
    now,
    calendar,
  );
  return estimateQuota({ ...createPart(limits, planIndex), slot, hi, lo, client, used }, clients.table, now);
}

function toLimitQuota(rule: Rule, limit: number, remaining: number, resetAt: number): LimitQuota {
  const now = epochMs(Date.now());
  const reset = Math.ceil(resetAt > now ? resetAt : getResetAt(rule, { resetAt: now, count: 0 }, now));
  return { rule: rule.name, limit, remaining: Math.max(0, Math.floor(remaining)), reset };
}

/** @param main the quota that the top-level fields describe */
function buildResult(
  {
    admitted,
    retryAfterSeconds = 0,
    reason,
    how,
  }: Pick<LimitDecision, "admitted" | "retryAfterSeconds" | "reason" | "how">,
  main: LimitQuota,
  quotas: readonly LimitQuota[] = [main],
): LimitResult {
  return { success: admitted, ...main, retryAfter: retryAfterSeconds, reason, source: SOURCES[how], quotas };
}

/** @param quotas the quota under each rule, including the estimated ones */
export function fromDecision(decision: Decision, quotas: readonly Quota[]): LimitResult {
  const { rule, admitted } = decision;
  const converted = toLimitDecision(decision, rule);
  const all = quotas.map((quota) => {
    const isRefused = converted.reason === "denied" && quota.rule === rule;
    return toLimitQuota(quota.rule, quota.limit, isRefused ? 0 : quota.remaining, quota.resetAt);
  });
  const main = admitted
    ? all.reduce<LimitQuota | undefined>(
        (a, b) => (a === undefined || b.remaining < a.remaining ? b : a),
        undefined,
      )
    : all.find((quota) => quota.rule === rule.name);
  if (main !== undefined) return buildResult(converted, main, all);
  const unknown = toLimitQuota(rule, rule.limit, admitted ? getCapacity(rule) : 0, 0);
  return buildResult(converted, unknown, [...all, unknown]);
}

/** A decision has no quota if the rule does not count the key, for example because it is on the `allow` list. */
export function fromLimitDecision(decision: LimitDecision, rule: Rule): LimitResult {
  const { admitted, limit, remaining = admitted ? limit : 0, resetAt = 0 } = decision;
  return buildResult(decision, toLimitQuota(rule, limit, remaining, resetAt));
}

/** Decides a request that could not be counted at all. It is allowed, unless one of its rules fails closed. */
export function fromFailure(rules: readonly [Rule, ...Rule[]], env: Env): LimitResult {
  const failsClosed = isEnabled(env.FAIL_CLOSED_ON_BAD_CONFIG, false);
  const enforced = isEnabled(env.ENFORCE, true) ? rules.filter(isEnforced) : [];
  const closed = enforced.find((rule) => failsClosed || rule.onFailure === "closed");
  const rule = closed ?? rules[0];
  const rejection = closed && { admitted: false, reason: "unavailable" as const, retryAfterSeconds: 1 };
  return fromLimitDecision(
    { admitted: true, how: "degraded", rule: rule.name, limit: rule.limit, ...rejection },
    rule,
  );
}

/**
 * Describes a key's state after a command.
 * @param isAllowed set if the key's requests are allowed or rejected regardless of its account
 */
export function fromAccount(account: CommandResult, rule: Rule, isAllowed: boolean | undefined): LimitResult {
  const { limit, count, blockedUntil } = account;
  const resetAt = getResetAt(rule, account, epochMs(Date.now()));
  const capacity = limit === rule.limit ? getCapacity(rule) : limit;
  const hasQuota = blockedUntil === null && limit > 0 && isAllowed !== false;
  const admitted = isAllowed ?? hasQuota;
  const rejection =
    isAllowed === false
      ? { reason: "denied" as const }
      : {
          reason: getOwnerReason(account, false),
          ...(blockedUntil !== null && describeRetry(blockedUntil, epochMs(Date.now()))),
        };
  const quota = toLimitQuota(rule, limit, hasQuota ? capacity - count : 0, resetAt);
  return buildResult({ admitted, how: "owner", ...(!admitted && rejection) }, quota);
}

type QuotaEstimator = (includesUnenforced: boolean) => readonly Quota[];

/** For a request under a rule that may report no quota: returns this isolate's estimates for its rules. */
export const quotaEstimators: WeakMap<RequestContext, QuotaEstimator> = new WeakMap();

export function listQuotas(requestContext: RequestContext, includesUnenforced = false): readonly Quota[] {
  const known = requestContext.decision?.quotas ?? [];
  const estimates = quotaEstimators.get(requestContext)?.(includesUnenforced) ?? [];
  return [...known, ...estimates.filter(({ rule }) => !known.some((quota) => quota.rule === rule))];
}

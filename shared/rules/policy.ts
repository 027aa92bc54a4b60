/** The rule as an owner needs it. Owners have no configuration, so every Ask and command carries it. */

import { type RequestLimit, resolveLimit } from "../protocol/limit.ts";
import type { Ask } from "../protocol/messages.ts";
import type { RulePolicy } from "../protocol/policy.ts";
import type { WindowGrid } from "../time.ts";
import { silentMost } from "./bound.ts";
import { denies, type Rule } from "./rule.ts";

/**
 * With `lease = "auto"`, isolates ask for the credit they use and get at most this share of what is left. The
 * same amount then remains for others.
 */
export const LEASE_AUTO = 0.5;

/** @param grid the key's windows */
export const policyOf = (rule: Rule, grid: WindowGrid): RulePolicy => ({
  version: rule.version,
  name: rule.name,
  ...(rule.sharesId === true && { plan: rule.plan?.name }),
  ...(rule.stableId === true && !denies(rule) && { shadow: true }),
  algorithm: rule.algorithm,
  limit: Math.max(1, rule.limit),
  ...(rule.limit === 0 && { none: true }),
  // For an automatic threshold, its initial value. All isolates send the same one, so owners see one rule.
  threshold: rule.threshold,
  ...(rule.excessMax !== undefined && silentMost(rule) > 0 && { tellSources: true }),
  ...(rule.grace > 0 && { grace: rule.grace }),
  ...(rule.lease !== 0 && { lease: rule.lease === "auto" ? LEASE_AUTO : rule.lease }),
  ...(rule.algorithm === "token-bucket" && { burst: Math.max(1, rule.burst) }),
  ...(rule.blockFor !== undefined && { blockForMs: rule.blockFor }),
  ...(rule.blockAgain !== undefined && { blockAgainMs: rule.blockAgain }),
  ...(rule.warnAt !== undefined && rule.mode === "enforce" && { warnAt: rule.warnAt }),
  ...(rule.waitMax !== undefined && { waits: true }),
  ...(rule.costAfter !== undefined && { carries: true as const }),
  ...(rule.atOnce === true && { atOnce: true as const }),
  grid,
  ...(rule.calendar !== undefined && { calendar: rule.calendar }),
});

/**
 * The fields of an Ask or a command that state the rule and the request's limit. A number from code is in the policy too, because
 * owners of older releases read only that.
 */
export function describeLimit(
  rule: Rule,
  grid: WindowGrid,
  limit: RequestLimit,
): Pick<Ask, "rule" | "codeLimit"> {
  const policy = policyOf(rule, grid);
  if (limit === "unknown") return { rule: policy };
  if (limit === "rule") return { rule: policy, codeLimit: null };
  const ratio = policy.burst !== undefined && { burstRatio: policy.burst / policy.limit };
  return { rule: resolveLimit({ ...policy, ...ratio }, rule.window, { fromCode: limit }), codeLimit: limit };
}

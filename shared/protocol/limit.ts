/**
 * Each request carries its limit as a value. The limit is not part of a counter's identity, so requests with
 * different limits can share one counter, and each is evaluated against its own limit. The first of these
 * that exists is the limit in force:
 *
 *     1. a manual override of the client
 *     2. a number that the Worker's code returned for this request
 *     3. a temporary change of the rule or plan
 *     4. the limit of the plan, or else of the rule
 *
 * `resolveLimit` is the only place that knows this order. Isolates, owners and the API all call it.
 */

import * as v from "valibot";
import { LIMIT_TIMES_WINDOW_MAX } from "../rules/parsing/rule-schema.ts";
import { isUnlimited } from "../unlimited.ts";
import { count } from "./fields.ts";
import { unitSchema } from "./policy.ts";

/**
 * A limit per window, and the largest cost that fits at once. They differ only for a token bucket. Both may be 0. The window's
 * `unit` is set if the rule's plans have different ones.
 */
export const limitValueSchema = v.object({ limit: count, capacity: count, unit: v.optional(unitSchema) });
export type LimitValue = Readonly<v.InferOutput<typeof limitValueSchema>>;

/**
 * True if `a` allows no more than `b`. A client that is over `b` is then over `a`, and a lease under `a` is
 * valid under `b`.
 */
export const isWithinLimit = (a: LimitValue, b: LimitValue): boolean =>
  a.limit <= b.limit && a.capacity <= b.capacity && (a.unit === b.unit || a.limit === 0);

export const maxLimit = (a: LimitValue, b: LimitValue): LimitValue =>
  isWithinLimit(a, b)
    ? b
    : { ...b, limit: Math.max(a.limit, b.limit), capacity: Math.max(a.capacity, b.capacity) };

/**
 * The limit that a request states: a number from code, `rule` for the limit of its rule or plan, or `unknown`
 * if the code failed or was not involved. With `unknown`, the client keeps its last limit from code. With `stored`,
 * its plan is unknown too, so it keeps both.
 */
export type RequestLimit = number | "rule" | "unknown" | "stored";

/** A rule or a policy. */
interface LimitFields {
  readonly limit: number;
  readonly burst?: number | undefined;
  readonly burstRatio?: number | undefined;
}

/** The sources of a limit besides the rule, in order of precedence. */
export interface LimitSources {
  readonly override?: number | undefined;
  readonly fromCode?: number | undefined;
  readonly change?: number | undefined;
}

/** Returns the rule with the limit that is in force, or the rule itself if no source has a limit. */
export function resolveLimit<Rule extends LimitFields>(
  rule: Rule,
  windowMs: number,
  { override, fromCode, change }: LimitSources,
): Rule & { readonly none?: boolean | undefined } {
  const limit = override ?? fromCode ?? change;
  return limit === undefined ? rule : withLimit(rule, limit, windowMs);
}

/**
 * Returns a rule or a policy with another limit. A token bucket's burst changes in proportion. Messages
 * cannot carry a limit of 0, so 0 becomes 1 with `none`.
 * @param windowMs caps the burst at what an owner can count exactly
 */
export function withLimit<Rule extends LimitFields>(
  rule: Rule,
  requested: number,
  windowMs = 1,
): Rule & { readonly none: boolean } {
  const limit = Math.max(1, requested);
  const limited = { ...rule, limit, none: requested === 0 };
  if (rule.burst === undefined) {
    return limited;
  }
  const scaled =
    rule.burst === 0 || isUnlimited(limit)
      ? limit
      : Math.round((rule.burstRatio ?? rule.burst / rule.limit) * limit);
  const burstMax = Math.max(limit, Math.floor(LIMIT_TIMES_WINDOW_MAX / windowMs));
  return { ...limited, burst: Math.max(1, Math.min(scaled, burstMax)) };
}

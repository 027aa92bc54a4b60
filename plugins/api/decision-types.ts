/** The decisions of the HTTP API. A new field of `LimitResult` is a type error until the API and its document have it. */
import type { LimitDecision, RuleQuota } from "../../worker/calls/results.ts";
import type { LimitQuota, LimitResult } from "../../worker/create-limiter/result-types.ts";

export interface HttpQuota extends RuleQuota, LimitQuota {}

/** `reconnect` applies only to WebSockets. */
export interface HttpDecision extends LimitDecision, Omit<LimitResult, keyof LimitDecision | "reconnect"> {
  readonly quotas?: readonly HttpQuota[];
}

/** A decision of the HTTP API has the fields of `createLimiter`'s result, beside those that the service binding returns. */
import type { LimitDecision, RuleQuota } from "../../worker/calls/results.ts";

export interface HttpQuota extends RuleQuota {
  readonly reset: number;
}

export interface HttpDecision extends LimitDecision {
  readonly success: boolean;
  readonly reset: number;
  readonly retryAfter: number;
  readonly source: "local" | "owner" | "fallback";
  readonly quotas?: readonly HttpQuota[];
}

const SOURCES = { credit: "local", blocked: "local", owner: "owner", degraded: "fallback" } as const;

export const toHttpDecision = ({ quotas, ...decision }: LimitDecision): HttpDecision => ({
  success: decision.admitted,
  ...decision,
  reset: decision.resetAt ?? Date.now(),
  retryAfter: decision.retryAfterSeconds ?? 0,
  source: SOURCES[decision.how],
  ...(quotas && { quotas: quotas.map((quota) => ({ ...quota, reset: quota.resetAt })) }),
});

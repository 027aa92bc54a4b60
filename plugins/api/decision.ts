/** A decision of the HTTP API has the fields of `createLimiter`'s result, beside those that the service binding returns. */
import type { LimitDecision } from "../../worker/calls/results.ts";
import type { RuleLookup } from "../../worker/calls/rule-names.ts";
import { fromLimitDecision } from "../../worker/create-limiter/results.ts";
import type { HttpDecision } from "./decision-types.ts";

/** `remaining` and `quotas` stay absent where the decision lacks them. Released programs read that as "unknown" and "one rule". */
export function toHttpDecision({ quotas, ...decision }: LimitDecision, rules: RuleLookup): HttpDecision {
  const convert = (from: LimitDecision) => fromLimitDecision(from, rules.listByName(from.rule)[0].rule);
  const { success, reset, retryAfter, source } = convert(decision);
  return {
    ...{ success, ...decision, reset, retryAfter, source },
    ...(quotas && {
      quotas: quotas.map((quota) => ({ ...quota, reset: convert({ ...decision, ...quota }).reset })),
    }),
  };
}

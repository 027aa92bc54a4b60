/**
 * Refunds counted cost. The refund is local if only this isolate knows of the cost, and otherwise goes to the
 * key's owner. It never exceeds what was counted.
 */
import type { Env } from "../../platform/env.ts";
import { forbidRepeat, sendCommand } from "./command.ts";
import type { NamedKey } from "./named-key.ts";
import type { NamedKeys, ResolvedRequest } from "./named-keys.ts";
import type { LimitDecision } from "./results.ts";

/** @param request a request with a negative cost */
export async function refundCost(
  env: Env,
  keys: NamedKeys,
  request: ResolvedRequest,
): Promise<LimitDecision> {
  const { index, key, rule } = request;
  const cost = -request.cost;
  const named = keys.find(index, key, true) as NamedKey;
  const quota = keys.refundLocally(index, named.hash, cost);
  const base = { admitted: true, rule: rule.name } as const;
  if (quota !== undefined) {
    const { limit, remaining, resetAt } = quota;
    return { ...base, how: "credit", limit, remaining, resetAt };
  }
  const {
    limit,
    remaining = 0,
    resetAt,
  } = await forbidRepeat(
    sendCommand(env, rule, named, { kind: "refund", cost }, keys.background),
    "the cost could be refunded twice",
  );
  return { ...base, how: "owner", limit, remaining, resetAt };
}

/** Gives back what was counted: at once where only this isolate knows of it, else at the key's owner. Never more than there was. */
import type { Env } from "../../coordinator/env.ts";
import type { LimitDecision } from "./answers.ts";
import { command, forbidRepeat } from "./command.ts";
import type { NamedKey, NamedKeys } from "./named-keys.ts";
import type { PlacedRequest } from "./requests-by-name.ts";

/** @param asked its cost is below 0 */
export async function refund(env: Env, keys: NamedKeys, asked: PlacedRequest): Promise<LimitDecision> {
  const { index, key, rule } = asked;
  const cost = -asked.cost;
  const named = keys.find(index, key, true) as NamedKey;
  const quota = keys.takeBack(index, named.hash, cost);
  const said = { admitted: true, rule: rule.name } as const;
  if (quota !== undefined) {
    const { limit, remaining, resetAt } = quota;
    return { ...said, how: "credit", limit, remaining, resetAt };
  }
  const {
    limit,
    remaining = 0,
    resetAt,
  } = await forbidRepeat(
    command(env, rule, named, { kind: "refund", cost }),
    "the cost could be refunded twice",
  );
  return { ...said, how: "owner", limit, remaining, resetAt };
}

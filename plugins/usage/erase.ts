/** Erases a client's usage records. */
import type { Env } from "../../platform/env.ts";
import type { KeyMessage } from "../../shared/keys/key.ts";
import { callWithTimeout } from "../../worker/engine/owners/command.ts";
import type { RuleHandle } from "../../worker/engine/rule-handle.ts";
import { hashUsageKeys } from "./earlier-secrets.ts";
import { COLLECTOR_REGIONS, COLLECTORS, getCollectorName, getPeriodStartLog } from "./logic/collectors.ts";

/**
 * Returns the number of days that had usage.
 * @param resolved the client's keys
 */
export async function eraseUsage(
  env: Env,
  handle: RuleHandle,
  resolved: readonly { readonly key: KeyMessage }[],
): Promise<number> {
  const rule = handle.rule.name;
  const keys = [...new Set(resolved.flatMap(({ key }) => hashUsageKeys(handle, key)))];
  const eraseLog = (log: string): Promise<number[]> =>
    Promise.all(
      COLLECTORS.map((collector) => {
        const name = getCollectorName(log, collector);
        const object = env.KEY_OWNER.getByName(name, { locationHint: COLLECTOR_REGIONS[collector] });
        return callWithTimeout(name, () => object.forget(keys, name));
      }),
    );

  // Both collectors store the same days. The second log has a copy of some of that usage.
  const days = Math.max(...(await eraseLog(rule)));
  await eraseLog(getPeriodStartLog(rule));
  return days;
}

/**
 * Erases all stored data about one person. Owners come first, because hubs are notified of that reset. The
 * other Durable Objects that may hold data follow.
 */
import type { Env } from "../../../platform/env.ts";
import { sleep } from "../../../platform/timer.ts";
import { getTagDigits } from "../../../shared/keys/key.ts";
import { REGIONS } from "../../../shared/places/region.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { callWithTimeout, sendCommand } from "../../../worker/engine/owners/command.ts";
import type { NamedKey } from "../../../worker/engine/owners/named-key.ts";
import { getAuditorName } from "../../accuracy/logic/report.ts";
import {
  COLLECTOR_REGIONS,
  COLLECTORS,
  getCollectorName,
  getPeriodStartLog,
} from "../../usage/logic/collectors.ts";

/** Time for a hub's message to reach its isolates. With this wait, usage that follows the response is billed. */
const CUT_DELIVERY_MS = 100;

/** All keys under which one rule may count a person. */
export interface ErasureTarget {
  readonly rule: Rule;
  readonly keys: readonly NamedKey[];
  /** The person's keys at the usage collectors. Empty if the rule records no usage. */
  readonly usage: readonly string[];
}

/** What was found and erased. */
export interface ForgetResult {
  /** The rules under which an owner had an account for the client. */
  readonly rules: readonly string[];
  /** The number of denials and manual changes in the hubs' history. */
  readonly history: number;
  /** The number of days with recorded usage, added up over the rules. */
  readonly usage: number;
  /** The number of observations that were stored to measure accuracy. */
  readonly accuracy: number;
}

/**
 * Erases all stored data of these clients. Throws `Unavailable` if some may remain; repeat the call in that
 * case.
 * @param otherHashes further hashes of these clients, which only hubs may still have in their history
 */
export async function eraseClients(
  env: Env,
  clients: readonly ErasureTarget[],
  otherHashes: readonly string[] = [],
): Promise<ForgetResult> {
  const rules = new Set<string>();
  // `a` and `b` are the two collectors, which store the same days.
  const found = { history: 0, accuracy: 0, a: 0, b: 0 };
  await Promise.all(
    clients.flatMap(({ rule, keys }) =>
      keys.map(async (key) => {
        const withoutLabel = { ...key, label: undefined };
        const account = await sendCommand(env, rule, withoutLabel, { kind: "reset", forget: true });
        if (account.found) {
          rules.add(rule.name);
        }
      }),
    ),
  );
  const eraseAt = async (
    category: keyof typeof found,
    name: string,
    names: readonly string[],
    locationHint?: DurableObjectLocationHint,
  ): Promise<void> => {
    const objects = category === "history" ? env.REGION_HUB : env.KEY_OWNER;
    const object = objects.getByName(name, { ...(locationHint && { locationHint }) });
    const count = await callWithTimeout(name, () => object.forget(names, name));
    found[category] += count;
  };
  await Promise.all(
    clients.flatMap(({ rule, usage }) =>
      (usage.length === 0 ? [] : COLLECTORS).map((collector) =>
        eraseAt(collector, getCollectorName(rule.name, collector), usage, COLLECTOR_REGIONS[collector]),
      ),
    ),
  );
  // These hold a second copy of some of that usage, so they add nothing to the result.
  await Promise.all(
    clients.flatMap(({ rule, usage }) =>
      (usage.length === 0 ? [] : COLLECTORS).map((collector) => {
        const name = getCollectorName(getPeriodStartLog(rule.name), collector);
        const object = env.KEY_OWNER.getByName(name, { locationHint: COLLECTOR_REGIONS[collector] });
        return callWithTimeout(name, () => object.forget(usage, name));
      }),
    ),
  );
  // Hubs come after collectors: they make isolates start new usage parts, which must be dated after the erasure.
  const hashes = [...otherHashes, ...clients.flatMap(({ keys }) => keys.map(({ hash }) => hash))];
  await Promise.all([
    ...REGIONS.map((region) => eraseAt("history", region, hashes, region)),
    ...clients.map(({ rule, keys }) =>
      eraseAt(
        "accuracy",
        getAuditorName(rule.version),
        keys.map(({ hash }) => getTagDigits(hash)),
      ),
    ),
  ]);
  if (clients.some(({ usage }) => usage.length > 0)) {
    await sleep(CUT_DELIVERY_MS);
  }
  const { history, accuracy, a, b } = found;
  return { rules: [...rules], history, usage: Math.max(a, b), accuracy };
}

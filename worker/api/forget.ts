/** Deletes what is kept of one person: at owners first, as hubs hear of that, and then wherever else there may be something. */
import type { Env } from "../../coordinator/env.ts";
import { sleep } from "../../coordinator/timer.ts";
import { auditorName } from "../../shared/accuracy/report.ts";
import { tagDigits } from "../../shared/keys/key.ts";
import { REGIONS } from "../../shared/places/region.ts";
import type { Rule } from "../../shared/rules/rule.ts";
import { COLLECTOR_REGIONS, COLLECTORS, collectorName } from "../../shared/usage/collectors.ts";
import { command, inTime } from "./command.ts";
import type { NamedKey } from "./named-keys.ts";

/** Time for a hub's message to reach its isolates. With this wait, usage that follows the response is billed. */
const CUT_DELIVERY_MS = 100;

/** All keys that a person may be counted by under one rule. */
export interface ForgottenClient {
  readonly rule: Rule;
  readonly named: readonly NamedKey[];
  /** The names that collectors of usage have for it, if they keep any. */
  readonly usage: readonly string[];
}

/** How much there was. */
export interface ForgetResult {
  /** Rules under which an owner knew the client. */
  readonly rules: readonly string[];
  /** Denials and changes by hand that hubs remembered. */
  readonly history: number;
  /** Days on which it used something, as one collector or both had them. */
  readonly usage: number;
  /** Observations of the person that were kept to measure accuracy. */
  readonly accuracy: number;
}

/** Deletes everything that is kept. Throws `Unavailable` if some of it is left: repeat the call then. */
export async function forget(env: Env, clients: readonly ForgottenClient[]): Promise<ForgetResult> {
  const rules = new Set<string>();
  const found = { history: 0, usage: 0, accuracy: 0 };
  await Promise.all(
    clients.flatMap(({ rule, named }) =>
      named.map(async (key) => {
        const unnamed = { ...key, label: undefined };
        const account = await command(env, rule, unnamed, { kind: "reset", forget: true });
        if (account.found) rules.add(rule.name);
      }),
    ),
  );
  const at = async (
    what: keyof typeof found,
    name: string,
    names: readonly string[],
    locationHint?: DurableObjectLocationHint,
  ): Promise<void> => {
    const objects = what === "history" ? env.REGION_HUB : env.KEY_OWNER;
    const object = objects.getByName(name, { ...(locationHint && { locationHint }) });
    const count = await inTime(name, () => object.forget(names));
    found[what] += count;
  };
  await Promise.all(
    clients.flatMap(({ rule, usage }) =>
      (usage.length === 0 ? [] : COLLECTORS).map((which) =>
        at("usage", collectorName(rule.name, which), usage, COLLECTOR_REGIONS[which]),
      ),
    ),
  );
  // Hubs come after collectors: they make isolates start new usage parts, which must be dated after the erasure.
  const hashes = clients.flatMap(({ named }) => named.map(({ hash }) => hash));
  await Promise.all([
    ...REGIONS.map((region) => at("history", region, hashes, region)),
    ...clients.map(({ rule, named }) =>
      at(
        "accuracy",
        auditorName(rule.version),
        named.map(({ hash }) => tagDigits(hash)),
      ),
    ),
  ]);
  if (clients.some(({ usage }) => usage.length > 0)) await sleep(CUT_DELIVERY_MS);
  return { rules: [...rules], ...found };
}

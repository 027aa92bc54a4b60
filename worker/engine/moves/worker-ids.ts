/** Finds the rule ids that the limiters of this Worker use. None of them is an earlier id of another rule. */
import type { Env } from "../../../platform/env.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { listLimiters, readIds } from "../config/rule-reader.ts";
import type { Settings } from "../config/settings.ts";
import type { WorkerIds } from "./group-directory.ts";

type NamedId = Pick<Rule, "name" | "ruleId">;

/** The rules of the limiters that this isolate has built from one `env`, by their ids. Handlers may have created some. */
const built = new WeakMap<object, Map<string, NamedId>>();

export function listWorkerIds(env: Env, settings: Settings, rules: readonly Rule[]): WorkerIds {
  const byId = built.get(env) ?? new Map<string, NamedId>();
  built.set(env, byId);
  for (const rule of rules) {
    byId.set(rule.ruleId, rule);
  }

  // This parses the rules of all limiters, so it waits until a hub has named another id.
  let declared: readonly NamedId[] | undefined;
  const listWorkerRules = (): readonly NamedId[] => {
    declared ??= listLimiters(env, settings).flatMap(([, own]) => own);
    return [...declared, ...byId.values()];
  };
  return { ids: readIds(env).ids, listWorkerRules };
}

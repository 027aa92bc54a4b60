/** Finds the counters that an erasure has to reach. */
import { appliesToKey } from "../../../shared/entries/earlier-groups.ts";
import { getSecretId, KeyHasher } from "../../../shared/keys/key.ts";
import type { ResolvedKey } from "../../../shared/rules/keys/supplied-key.ts";
import { CANDIDATE_SUFFIX } from "../../../shared/rules/parsing/rule-variants.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { listEarlierSecrets } from "../../engine/earlier-secrets.ts";
import { type NamedKey, parseKeyHash } from "../../engine/owners/named-key.ts";
import type { WaitUntilContext } from "../../engine/owners/wait-until.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import { hasEarlierGroups } from "../commands/earlier-entries.ts";
import { requireUsage } from "../reservation-usage.ts";

/** The most calls that an erasure makes for windows. The Free plan allows a request 1,000 calls in all. */
const WINDOW_CALLS_MAX = 700;

/** All keys under which one rule may count a client. */
export interface ErasureTarget {
  readonly handle: RuleHandle;
  readonly resolved: readonly ResolvedKey[];
  /** Those keys in the rule's current group, and in its earlier ones. */
  readonly keys: readonly StoredKey[];
}

export interface StoredKey extends NamedKey {
  /** The rule, with the id and the number of owners that it had in the key's group. */
  readonly rule: Rule;
}

export interface ErasurePlan {
  readonly targets: readonly ErasureTarget[];
  /** The rules that have more windows than one call can erase. */
  readonly omitted: readonly string[];
}

/** True for the rule with this name, its plans, its candidate and its windows. */
export const belongsToRule = ({ name, baseRuleName, isCandidate }: Rule, rule: string): boolean =>
  name === rule || baseRuleName === rule || (isCandidate === true && name === rule + CANDIDATE_SUFFIX);

/** Returns the earlier secrets under which owners may have data. Asking under the others would only cost calls. */
async function listUsedSecrets(
  handles: readonly RuleHandle[],
  ctx: WaitUntilContext,
): Promise<readonly Uint32Array[]> {
  const own = handles.filter(({ rule }) => rule.baseRuleName === undefined);
  await Promise.all(own.map((handle) => hasEarlierGroups({ handle }, ctx)));

  const used = own.flatMap((handle) => {
    const { groups } = handle.limiter;
    const secrets = [groups.previousSecret, ...groups.listAll(handle.index).map(({ secret }) => secret)];
    return listEarlierSecrets(handle).filter((secret) => secrets.includes(secret));
  });
  // Each limiter has its own copy of a secret.
  return [...new Map(used.map((secret) => [getSecretId(secret), secret])).values()];
}

/** @param callsPerKey the calls that the erasure makes to the owner of each key */
export async function planErasure(
  handles: readonly RuleHandle[],
  ctx: WaitUntilContext,
  resolveKeys: (handle: RuleHandle) => readonly ResolvedKey[],
  callsPerKey: (rule: Rule) => number = () => 1,
): Promise<ErasurePlan> {
  const secrets = await listUsedSecrets(handles, ctx);
  const targets: ErasureTarget[] = [];
  const omitted: string[] = [];
  let windowCalls = 0;

  for (const handle of handles.filter(({ rule }) => rule.sharesId !== true)) {
    const { rule, hasher, change } = handle;
    // Without the plug-in, the call has to fail before it has erased anything.
    if (rule.usage === true) {
      requireUsage(handle);
    }

    const resolved = resolveKeys(handle);
    const earlier = handle.limiter.groups.listAll(handle.index).filter(({ role }) => role !== "base");
    const hashers = [...secrets.map((secret) => new KeyHasher(secret, rule.ruleId)), hasher];
    const stored = resolved.flatMap(({ key }) => [
      ...earlier
        .filter((group) => appliesToKey(group, key))
        .map(({ version, owners, hasher }) => ({
          ...parseKeyHash(hasher.hash(key)),
          rule: { ...rule, ruleId: version, owners },
        })),
      ...hashers.map((one) => ({ ...parseKeyHash(one.hash(key)), rule, change })),
    ]);
    const keys = [...new Map(stored.map((key) => [key.hash, key])).values()];

    // A window also has an auditor, and four collectors if it records usage.
    if (rule.baseRuleName !== undefined) {
      windowCalls += keys.length * callsPerKey(rule) + (rule.usage === true ? 5 : 1);
    }
    if (rule.baseRuleName !== undefined && windowCalls > WINDOW_CALLS_MAX) {
      omitted.push(rule.baseRuleName);
    } else {
      targets.push({ handle, resolved, keys });
    }
  }
  return { targets, omitted };
}

/** Finds the counters that an erasure has to reach. */
import { KeyHasher } from "../../../shared/keys/key.ts";
import type { ResolvedKey } from "../../../shared/rules/keys/supplied-key.ts";
import { CANDIDATE_SUFFIX } from "../../../shared/rules/parsing/rule-variants.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import { listEarlierSecrets } from "../../engine/earlier-secrets.ts";
import { type NamedKey, parseKeyHash } from "../../engine/owners/named-key.ts";
import type { RuleHandle } from "../../engine/rule-handle.ts";
import { requireUsage } from "../reservation-usage.ts";

/** The most calls that an erasure makes for windows. The Free plan allows a request 1,000 calls in all. */
const WINDOW_CALLS_MAX = 700;

/** All keys under which one rule may count a client. */
export interface ErasureTarget {
  readonly handle: RuleHandle;
  readonly resolved: readonly ResolvedKey[];
  /** Those keys under the current and the earlier secrets. */
  readonly keys: readonly NamedKey[];
}

export interface ErasurePlan {
  readonly targets: readonly ErasureTarget[];
  /** The rules that have more windows than one call can erase. */
  readonly omitted: readonly string[];
}

/** True for the rule with this name, its plans, its candidate and its windows. */
export const belongsToRule = ({ name, baseRuleName, isCandidate }: Rule, rule: string): boolean =>
  name === rule || baseRuleName === rule || (isCandidate === true && name === rule + CANDIDATE_SUFFIX);

/** @param callsPerKey the calls that the erasure makes to the owner of each key */
export function planErasure(
  handles: readonly RuleHandle[],
  resolveKeys: (handle: RuleHandle) => readonly ResolvedKey[],
  callsPerKey: (rule: Rule) => number = () => 1,
): ErasurePlan {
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
    const hashers = [
      hasher,
      ...listEarlierSecrets(handle).map((secret) => new KeyHasher(secret, rule.version)),
    ];
    const hashes = new Set(hashers.flatMap((one) => resolved.map(({ key }) => one.hash(key))));
    const keys = Array.from(hashes, (hash) => ({ ...parseKeyHash(hash), change }));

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

/**
 * Finds the rules under which `forget` cannot derive all keys of a client. Counters are stored by the hash of
 * the whole key, so an IP address alone does not lead to the counters of a rule with `key = ["ip", "path"]`.
 */
import { looksLikeIpAddress, looksLikeRequestKey } from "../../../shared/request/key-text.ts";
import type { Rule } from "../../../shared/rules/rule.ts";
import type { UnreachedRule } from "../../../worker/operations/erasure/erasure-types.ts";

/**
 * @param text a bare value, or named parts such as `ip=203.0.113.9&path=/a`
 * @param isValid returns whether the rule at an index can read the text as one of its keys
 * @param omitted the rules that have more windows than one call can erase
 */
export function findUnreached(
  rules: readonly Rule[],
  text: string,
  isValid: (index: number) => boolean,
  omitted: ReadonlySet<string> = new Set(),
): readonly UnreachedRule[] {
  const allParts = new Set(rules.flatMap(({ key }) => key));
  const given = [...allParts].filter((part) => `&${text}`.includes(`&${part}=`));
  const isUnreached = ({ name, key }: Rule, index: number): boolean => {
    if (omitted.has(name)) {
      return true;
    }
    // A name that a caller supplied is a whole key under every rule.
    if (text.startsWith("key=")) {
      return false;
    }
    if (!looksLikeRequestKey(text)) {
      return key.length > 1 || (looksLikeIpAddress(text) && !isValid(index));
    }
    const shared = key.filter((part) => given.includes(part)).length;
    return shared > 0 && !(shared === key.length && shared === given.length && isValid(index));
  };
  // The plans of a rule share its name and key.
  const keys = new Map(rules.filter(isUnreached).map(({ name, key }) => [name, key]));
  return Array.from(keys, ([rule, key]) => ({ rule, key }));
}

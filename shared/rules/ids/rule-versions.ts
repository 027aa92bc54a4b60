/**
 * Gives different versions to rules that differ only in name.
 *
 * A rule's version is part of its owners' names. It does not depend on the rule's name, so a renamed rule
 * keeps its counters. Identical rules would then share their counters, so only the first of them keeps the
 * version, and the others get their own.
 */
import { encodeText, halfSipHash64, hex64 } from "../../keys/hash.ts";

/**
 * This key is not a secret. Versions only distinguish rules, and only the rules' author controls the input.
 */
const VERSION_KEY = [0x6f6e6563, 0x6f756e74] as const;

export function hashVersion(text: string): string {
  const out = new Int32Array(2);
  halfSipHash64(...VERSION_KEY, encodeText(text), out);
  return hex64(out[0] ?? 0, out[1] ?? 0);
}

/** Returns the final version of a rule, given all rules that were parsed before it. */
export type VersionResolver = (version: string, name: string) => string;

/**
 * @param names the rule name for each version. Rules from lists that are parsed with the same map get
 *   different versions.
 * @param isOrdered true if every isolate parses the rules in the same order. Otherwise no rule can count as
 *   the first.
 */
export const createVersionResolver =
  (names: Map<string, string> = new Map(), isOrdered = true): VersionResolver =>
  (version, name) => {
    if (isOrdered && !names.has(version)) {
      names.set(version, name);
    }
    return names.get(version) === name ? version : hashVersion(`${version}.${name}`);
  };

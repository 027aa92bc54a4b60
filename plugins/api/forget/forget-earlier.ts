/**
 * Finds a person's data from before a rotation of KEY_SECRET or a reset of a rule. The current rules no
 * longer lead to that data.
 */
import type { Env } from "../../../platform/env.ts";
import { KeyHasher } from "../../../shared/keys/key.ts";
import type { StoredEntry } from "../../../shared/protocol/list-entries.ts";
import type { ResolvedKey } from "../../../shared/rules/keys/supplied-key.ts";
import { parseKeyHash } from "../../../worker/engine/owners/named-key.ts";
import { hashUsageKey, loadHashKey } from "../../usage/previous-secret.ts";
import type { ListsApi } from "../lists/lists-api.ts";
import type { ErasureTarget } from "./forget.ts";

/** Adds the hashes that the person's keys had under the previous secret. */
export function addPreviousKeys(
  { rule, keys, usage }: ErasureTarget,
  resolved: readonly ResolvedKey[],
  secret: Uint32Array,
): ErasureTarget {
  const hasher = new KeyHasher(secret, rule.version);
  const known = new Set(keys.map(({ hash }) => hash));
  const hashes = resolved.map(({ key }) => hasher.hash(key)).filter((hash) => !known.has(hash));
  const usageKeys = rule.usage === true ? resolved.map(({ key }) => hashUsageKey(secret, rule, key)) : [];
  return {
    rule,
    keys: [...keys, ...hashes.map(parseKeyHash)],
    usage: [...new Set([...usage, ...usageKeys])],
  };
}

/**
 * Erases the person's inactive bans and overrides, and returns them. A counter expires by itself, but a
 * permanent entry does not. An entry is recognized by its hash under one of the two secrets, or by its label.
 */
export async function eraseInactiveEntries(
  env: Env,
  lists: ListsApi,
  resolved: readonly ResolvedKey[],
): Promise<readonly StoredEntry[]> {
  const loaded = [await loadHashKey(env, "KEY_SECRET"), await loadHashKey(env, "KEY_SECRET_PREVIOUS")];
  const secrets = loaded.filter((secret) => secret !== undefined);
  const labels = new Set<string | undefined>(resolved.map(({ text }) => text));
  const hashesByVersion = new Map<string, ReadonlySet<string>>();
  const getHashes = (version: string): ReadonlySet<string> => {
    const hashes =
      hashesByVersion.get(version) ??
      new Set(
        secrets.flatMap((secret) => resolved.map(({ key }) => new KeyHasher(secret, version).hash(key))),
      );
    hashesByVersion.set(version, hashes);
    return hashes;
  };
  const found = new Map<string, StoredEntry>();
  for await (const page of lists.listInactive()) {
    for (const entry of page) {
      if (labels.has(entry.label) || getHashes(entry.ruleVersion).has(entry.key)) {
        found.set(entry.key, entry);
      }
    }
  }
  const entries = [...found.values()];
  await Promise.all(entries.map((entry) => lists.sendToOwner(entry, { kind: "reset", forget: true })));
  return entries;
}

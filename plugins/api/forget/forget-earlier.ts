/**
 * Finds a person's data from before a change of the secret or a reset of a rule. The current rules no
 * longer lead to that data.
 */
import { KeyHasher } from "../../../shared/keys/key.ts";
import type { StoredEntry } from "../../../shared/protocol/list-entries.ts";
import type { ResolvedKey } from "../../../shared/rules/keys/supplied-key.ts";
import type { ListsApi } from "../lists/lists-api.ts";

/**
 * Finds the person's inactive bans, overrides and credits. A counter expires by itself, but a
 * permanent entry does not. An entry is recognized by its hash under one of the secrets, or by its label.
 */
export async function findInactiveEntries(
  secrets: readonly Uint32Array[],
  lists: ListsApi,
  resolved: readonly ResolvedKey[],
): Promise<readonly StoredEntry[]> {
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
  return [...found.values()];
}

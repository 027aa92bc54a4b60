/** The stored form of a hub's uses. */
import { createSecretUse, type RuleUse } from "../../../shared/protocol/groups.ts";
import type { Kv } from "../../kv.ts";

const ROW = "key-secrets";

/**
 * Versions up to 0.10.0 stored the latest two fingerprints of each rule in such a record. Today the row has one record,
 * whose only meaningful field is `uses`.
 */
interface SecretRecord {
  readonly rule: string;
  readonly id: string;
  readonly since: number;
  readonly previousId: string | undefined;
  readonly uses?: readonly RuleUse[];
}

export interface StoredUses {
  readonly exists: boolean;
  readonly uses: readonly RuleUse[];
  /** Returns the uses that older records stand for. They have to be merged into `uses` at the next write. */
  listUnmerged(now: number): readonly RuleUse[];
}

export function readUses(kv: Kv): StoredUses {
  const row = (kv.get(ROW) as readonly SecretRecord[] | undefined) ?? [];
  const listUnmerged = (now: number): readonly RuleUse[] =>
    row
      .filter(({ uses }) => uses === undefined)
      .flatMap(({ id, since, previousId }) => [
        ...(previousId === undefined ? [] : [createSecretUse(previousId, since)]),
        createSecretUse(id, now),
      ]);
  return { exists: row.length > 0, uses: row.flatMap(({ uses = [] }) => uses), listUnmerged };
}

export function writeUses(kv: Kv, uses: readonly RuleUse[]): StoredUses {
  kv.put(ROW, [{ rule: "*", id: "", since: 0, previousId: undefined, uses }] satisfies SecretRecord[]);
  return { exists: true, uses, listUnmerged: () => [] };
}

/**
 * Stores which KEY_SECRET the isolates of a hub have. An isolate that connects names a fingerprint of its
 * secret, and the hub keeps the latest two. Workers with different secrets can share hubs, so a hub keeps
 * separate records, by the name of the isolate's first rule.
 */
import type { Kv } from "../../../coordinator/kv.ts";
import type { SecretRecord } from "../../../shared/hub/secret-record.ts";

const ROW = "key-secrets";

/** The most records in one hub. The oldest one is dropped first. */
const RECORDS_MAX = 64;

export class SecretRecords {
  readonly #kv: Kv;
  /** Each connection needs the records, and a read is slow beside a hub's large rows. */
  #cached: readonly SecretRecord[] | undefined;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  list(): readonly SecretRecord[] {
    this.#cached ??= (this.#kv.get(ROW) as readonly SecretRecord[] | undefined) ?? [];
    return this.#cached;
  }

  /** @param query the query of an isolate's connection. */
  record(query: URLSearchParams, now: number): void {
    const [id, rule] = [query.get("secret"), query.get("rule")];
    if (id === null || rule === null) {
      return;
    }
    const records = this.list();
    const known = records.find((record) => record.rule === rule);
    if (known?.id === id) {
      return;
    }
    const others = records.filter((record) => record !== known);
    const updated = [...others, { rule, id, since: now, previousId: known?.id }].slice(-RECORDS_MAX);
    this.#kv.put(ROW, updated);
    this.#cached = updated;
  }
}

/**
 * The runtime layer around a collector. It receives usage parts from hubs, and fetches missing parts from the
 * rule's other collector.
 */

import type { Env } from "../../platform/env.ts";
import type { UsageQuery, UsageResultRow } from "../../shared/protocol/usage-query.ts";
import { type DurationMs, durationMs, epochMs } from "../../shared/time.ts";
import { ErasedClients } from "../common/erased-clients.ts";
import { Collector } from "./collector.ts";
import { COLLECTOR_REGIONS, getPeerCollector } from "./logic/collectors.ts";
import {
  HOUR_MS,
  parseUsageAck,
  parseUsageParts,
  stringifyUsageAck,
  toEpochHour,
  type UsagePart,
} from "./logic/parts.ts";
import { ResultTooLargeError } from "./usage-sums.ts";

/**
 * The minimum intervals between syncs with the other collector. GAP_SYNC_INTERVAL applies when parts are
 * known to be missing.
 */
const SYNC_INTERVAL: DurationMs = durationMs(60_000);
const GAP_SYNC_INTERVAL: DurationMs = durationMs(2_000);

const getCurrentHour = (): number => toEpochHour(epochMs(Date.now()));

export class CollectorRuntime {
  readonly #collector: Collector;
  readonly #env: Pick<Env, "KEY_OWNER">;
  readonly #peer: ReturnType<typeof getPeerCollector>;
  readonly #erasedClients: ErasedClients;
  #syncedAt = 0;

  constructor(storage: DurableObjectStorage, env: Pick<Env, "KEY_OWNER">, name: string | undefined) {
    this.#collector = new Collector(storage.sql);
    this.#erasedClients = new ErasedClients(storage);
    this.#env = env;
    this.#peer = getPeerCollector(name ?? "");
  }

  /** True if this object is a collector. */
  get isCollector(): boolean {
    return this.#peer !== undefined;
  }

  /**
   * Stores parts. In the result, `reply` holds the last stored sequence number of each source. `backgroundWork` is a
   * background sync with the other collector, if one was due.
   */
  ingest(text: string): { readonly reply: string; readonly backgroundWork: Promise<void> | undefined } {
    const parts = this.#parseParts(text);
    const through = this.#collector.ingest(parts, getCurrentHour());
    const isMissing = parts.some(({ source, seq }) => seq > (through[source] ?? 0));
    const interval = isMissing ? GAP_SYNC_INTERVAL : SYNC_INTERVAL;
    const isDue = Date.now() - this.#syncedAt >= interval;
    return { reply: stringifyUsageAck(through), backgroundWork: isDue ? this.#syncWithPeer() : undefined };
  }

  /** Parses parts, and drops an erased client's rows from every part that began before the erasure. */
  #parseParts(text: string): readonly UsagePart[] {
    return parseUsageParts(text).map((part) => ({
      ...part,
      rows: part.rows.filter(([key]) => this.#erasedClients.allows(key, part.since ?? part.hour * HOUR_MS)),
    }));
  }

  /** Deletes a client's usage. Returns the deleted days. */
  deleteClient(key: string): readonly number[] {
    this.#erasedClients.add([key], epochMs(Date.now()));
    return this.#collector.deleteClient(key, getCurrentHour());
  }

  /** Fetches the parts that only the other collector has. */
  async #syncWithPeer(): Promise<void> {
    this.#syncedAt = Date.now();
    const { name, id } = this.#peer ?? { name: "", id: "a" as const };
    const peer = this.#env.KEY_OWNER.getByName(name, { locationHint: COLLECTOR_REGIONS[id] });
    const ownCursors = stringifyUsageAck(this.#collector.ackedSeqs);
    const reply = await peer.usageSince(ownCursors).catch(() => undefined);
    if (reply === undefined) return;
    this.#collector.ingest(this.#parseParts(reply.parts), getCurrentHour());
    this.#collector.recordPeerProgress(parseUsageAck(reply.through) ?? {}, getCurrentHour());
  }

  /**
   * Returns the parts that the other collector is missing.
   * @param through the last sequence number that the other collector has of each source
   */
  getMissingParts(through: string): { readonly parts: string; readonly through: string } {
    const parts = this.#collector.getMissingParts(parseUsageAck(through) ?? {}, getCurrentHour());
    return { parts: JSON.stringify(parts), through: stringifyUsageAck(this.#collector.ackedSeqs) };
  }

  /** Queries usage. Returns `null` if the result would have more than `USAGE_RESULT_ROWS_MAX` rows. */
  read(query: UsageQuery): readonly UsageResultRow[] | null {
    try {
      return this.#collector.read(query);
    } catch (error) {
      if (error instanceof ResultTooLargeError) return null;
      throw error;
    }
  }

  /**
   * Writes pending usage to its final table and drops expired erasure records. Returns false if no usage is
   * left.
   */
  compact(): boolean {
    this.#erasedClients.add([], epochMs(Date.now()));
    return this.#collector.flush(getCurrentHour());
  }
}

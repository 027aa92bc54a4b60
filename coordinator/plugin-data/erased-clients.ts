/**
 * Tombstones for clients whose data was erased on request. Isolates resend earlier counts while they reject a
 * client, and collectors fill each other's gaps, so erased data could come back. The tombstones prevent that.
 */

import { after, type DurationMs, durationMs, type EpochMs, NEVER } from "../../shared/time.ts";
import type { Kv } from "../kv.ts";

const ROW = "forgotten";

/** Data older than this is never resent. */
const TOMBSTONE_TTL: DurationMs = durationMs(7 * 86_400_000);

/** The maximum number of tombstones, 50 bytes each. Above it, the oldest are dropped. */
const TOMBSTONES_MAX = 10_000;

export class ErasedClients {
  readonly #kv: Kv;
  #cache: ReadonlyMap<string, EpochMs> | undefined;

  constructor({ kv }: { readonly kv: Kv }) {
    this.#kv = kv;
  }

  get #erasedAt(): ReadonlyMap<string, EpochMs> {
    this.#cache ??= new Map(this.#kv.get(ROW) as readonly [string, EpochMs][] | undefined);
    return this.#cache;
  }

  /** Adds clients and drops expired entries. Returns true if any are left. */
  add(hashes: readonly string[], now: EpochMs): boolean {
    const all = new Map([...this.#erasedAt, ...hashes.map((hash) => [hash, now] as const)]);
    const remaining = [...all].filter(([, at]) => after(at, TOMBSTONE_TTL) > now).slice(-TOMBSTONES_MAX);
    if (remaining.length > 0) {
      this.#kv.put(ROW, remaining);
    } else if (all.size > 0) {
      this.#kv.delete(ROW);
    }
    this.#cache = new Map(remaining);
    return remaining.length > 0;
  }

  /**
   * True if a client's data that began at `startedAt` may be stored, because it is newer than any erasure of
   * that client.
   */
  allows(hash: string, startedAt: number): boolean {
    return startedAt > (this.#erasedAt.get(hash) ?? NEVER);
  }
}

/** Persists the banned networks (`shared/protocol/network-bans.ts`) in one row of a hub. */
import type { ListQuery, StoredEntry } from "../shared/protocol/list-entries.ts";
import {
  NETWORK_BANS_MAX,
  type NetworkBan,
  type NetworkChange,
  type NetworkChangeResult,
  type NetworkList,
} from "../shared/protocol/network-bans.ts";
import type { EpochMs } from "../shared/time.ts";
import type { Kv } from "./kv.ts";

const ROW = "network-bans";

/** A ban that has ended is kept this long after its last change, so that a late copy cannot bring it back. */
const ENDED_KEPT_MS = 600_000;

interface Row {
  readonly id: string;
  /** In the order of their last change. */
  readonly bans: readonly NetworkBan[];
}

const getCursor = ({ ruleVersion, key }: StoredEntry): string => `${ruleVersion}.${key}`;

export class NetworkStore {
  readonly #kv: Kv;
  #cached: Row | undefined;

  constructor({ kv }: { readonly kv: Kv }) {
    this.#kv = kv;
  }

  get #row(): Row {
    this.#cached ??= (this.#kv.get(ROW) as Row | undefined) ?? { id: "", bans: [] };
    return this.#cached;
  }

  /** Applies changes, and deletes the bans that have ended. */
  apply(changes: readonly NetworkChange[], now: EpochMs): readonly NetworkChangeResult[] {
    const stored = this.#row.bans;
    const isActive = ({ until }: StoredEntry): boolean => until > now;
    let bans = stored;
    const results = changes.map(({ keepsLonger, ...change }): NetworkChangeResult => {
      const known = bans.find(
        ({ ruleVersion, network, key }) =>
          ruleVersion === change.ruleVersion && (network === change.network || key === change.key),
      );
      const found = known !== undefined && isActive(known);
      const {
        network = known?.network,
        revision = Math.max(now, (known?.revision ?? 0) + 1),
        until,
      } = change;
      const isKept = keepsLonger
        ? until <= (known?.until ?? 0)
        : known && (revision - known.revision || until - known.until) <= 0;
      if (isKept) return { found, ...(known && { ban: known }) };
      // A copy is never refused. Otherwise simultaneous calls in two regions could leave the hubs with different lists.
      const isAdded = change.revision === undefined && !found && isActive(change);
      if (network === undefined || (isAdded && bans.filter(isActive).length >= NETWORK_BANS_MAX))
        return { found };
      const ban = { ...change, network, revision };
      bans = [...bans.filter((other) => other !== known), ban];
      return { found, ban };
    });
    const kept = bans.filter(
      (ban, index) =>
        isActive(ban) || (ban.revision + ENDED_KEPT_MS > now && index >= bans.length - NETWORK_BANS_MAX),
    );
    if (bans !== stored || kept.length < stored.length) {
      this.#cached = { id: kept.some(isActive) ? crypto.randomUUID() : "", bans: kept };
      if (kept.length === 0) this.#kv.delete(ROW);
      else this.#kv.put(ROW, this.#cached);
    }
    return results;
  }

  /** Returns true if any bans remain. */
  deleteExpired(now: EpochMs): boolean {
    this.apply([], now);
    return this.#row.bans.length > 0;
  }

  /** Identifies the current list. */
  get id(): string {
    return this.#row.id;
  }

  /** Returns the list for isolates, unless it still has this id. */
  getList(knownId: string, now: EpochMs): NetworkList | undefined {
    const { id, bans } = this.#row;
    if (id === knownId) return undefined;
    return {
      id,
      bans: bans.filter(({ until }) => until > now).map((ban) => [ban.ruleVersion, ban.network, ban.until]),
    };
  }

  /** Merges the networks into a page of banned clients. A network does not depend on KEY_SECRET. */
  addToPage(
    page: readonly StoredEntry[],
    { hashIds, inactive, rule, cursor, limit }: ListQuery,
    now: EpochMs,
  ): readonly StoredEntry[] {
    const selected = this.#row.bans.filter(
      (ban) =>
        ban.until > now &&
        getCursor(ban) > cursor &&
        (hashIds[ban.ruleVersion] === undefined) === inactive &&
        (rule ?? ban.rule) === ban.rule,
    );
    return [...page, ...selected].sort((a, b) => (getCursor(a) < getCursor(b) ? -1 : 1)).slice(0, limit);
  }
}

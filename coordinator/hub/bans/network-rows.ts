/** The rows in which a hub stores the banned networks: `network-bans`, `network-bans:1` and so on. */
import {
  NETWORK_BANS_MAX,
  NETWORK_BANS_RESERVE,
  type NetworkBan,
  type NetworkList,
} from "../../../shared/protocol/network-bans.ts";
import type { Kv } from "../../kv.ts";

export const NETWORK_PREFIX = "network-bans";

/** A full row has about 250 KB, and 1 MB with the longest reasons and names. */
const BANS_PER_ROW = 1_000;

/**
 * The first row also holds the list for isolates, which takes 30 bytes per ban. More bans than this are in force only after
 * hubs could not reach each other. The first row then holds fewer bans, so that it stays below 2 MB.
 */
const USUAL_BANS_MAX = 2 * NETWORK_BANS_MAX + NETWORK_BANS_RESERVE;

export interface StoredBan extends NetworkBan {
  /** The command that made the last change, and its result, for a retry of that command. */
  readonly command?: readonly [id: string, found: boolean];
  /** When this hub last received the ban from another one. */
  readonly receivedAt?: number;
  /** True until all other hubs have confirmed this hub's change. */
  readonly isUnsent?: boolean;
}

export interface NetworkRow {
  readonly bans: readonly StoredBan[];
  /** Only in the first row: the bans of all rows. */
  readonly list?: NetworkList;
}

/** Leaves each ban in its stored place, and fills the gaps with the others. Closing a gap would rewrite all later rows. */
function keepPlaces(bans: readonly StoredBan[], stored: readonly StoredBan[]): readonly StoredBan[] {
  const unplaced = new Set<StoredBan | undefined>(bans);
  const kept = bans.map((_, at) => unplaced.delete(stored[at]) && stored[at]);
  const others = unplaced.values();
  return kept.map((ban) => ban || (others.next().value as StoredBan));
}

export class NetworkRows {
  readonly #kv: Kv;
  #rows = new Map<string, NetworkRow>();
  /** The list in the first row. */
  #list: NetworkList | undefined;

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  /** Reads only the first row. */
  readList(): NetworkList {
    const [first] = this.#kv.list<NetworkRow>({ prefix: NETWORK_PREFIX, limit: 1 });
    this.#list = first?.[1].list ?? { id: "", bans: [] };
    return this.#list;
  }

  readBans(): readonly StoredBan[] {
    this.#rows = new Map(this.#kv.list<NetworkRow>({ prefix: NETWORK_PREFIX }));
    return [...this.#rows.values()].flatMap(({ bans }) => bans);
  }

  /** Writes the rows that have changed since `readBans`. */
  write(active: readonly StoredBan[], ended: readonly StoredBan[], list: NetworkList): void {
    const before = [...this.#rows.values()].flatMap(({ bans }) => bans);
    const all = [...keepPlaces(active, before), ...keepPlaces(ended, before.slice(active.length))];

    const rows = new Map<string, NetworkRow>();
    const firstRowSize = active.length > USUAL_BANS_MAX ? BANS_PER_ROW / 2 : BANS_PER_ROW;
    for (let start = 0, end = firstRowSize; start < all.length; start = end, end += BANS_PER_ROW) {
      const name = start === 0 ? NETWORK_PREFIX : `${NETWORK_PREFIX}:${rows.size.toString(36)}`;
      const bans = all.slice(start, end);
      const row: NetworkRow = { bans, ...(start === 0 && { list }) };
      const stored = this.#rows.get(name);
      const isSame = stored?.bans.length === bans.length && bans.every((ban, at) => ban === stored.bans[at]);
      if (!isSame || (start === 0 && list !== this.#list)) {
        this.#kv.put(name, row);
      }
      rows.set(name, row);
    }

    for (const name of this.#rows.keys()) {
      if (!rows.has(name)) {
        this.#kv.delete(name);
      }
    }
    this.#rows = rows;
    this.#list = list;
  }
}

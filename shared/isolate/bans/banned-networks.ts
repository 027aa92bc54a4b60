/** An isolate's copy of the banned networks. See `shared/protocol/network-bans.ts`. */
import { countChanges, type NetworkList, type NetworkTables } from "../../protocol/network-bans.ts";
import type { ClientAddress } from "../../request/address.ts";
import type { CountedRequest } from "../../rules/keys/request-key.ts";
import { containsPrefix, type Prefix } from "../../rules/lists/network.ts";
import {
  buildTables,
  type FoundBan,
  parseBans,
  searchTables,
  type TableEntry,
} from "../../rules/lists/network-table.ts";
import type { Rule } from "../../rules/rule.ts";
import { type EpochMs, epochMs } from "../../time.ts";
import { createAdmission, type Decision } from "../decision.ts";

/**
 * A merge copies the whole table, so it waits for this many changes or lookups. Otherwise adding bans one at a time would
 * take quadratic time. Until the merge, each lookup scans the changes.
 */
const MERGE_AFTER = 128;

/** Scratch buffer for the IP address that is being looked up. */
const address = new Uint32Array(4);

const byWidth = (one: FoundBan, other: FoundBan): number =>
  Number(one.network.split("/")[1]) - Number(other.network.split("/")[1]);

export const createBanRejection = (rule: Rule, ban: FoundBan): Decision => ({
  ...createAdmission(rule),
  admitted: false,
  how: "blocked",
  ban: "manual",
  bannedNetwork: ban,
  retryAt: epochMs(ban.until),
});

/** Says under which earlier rule ids and secrets bans still apply. */
export interface EarlierBans {
  /** Changes whenever the results may. */
  readonly id: string;
  listNetworkVersions(ruleName: string): readonly string[];
  listSiteSecrets(): readonly { readonly keys: Uint32Array }[];
}

export class BannedNetworks {
  groups: EarlierBans | undefined;
  #id = "";
  #tables: NetworkTables = {};
  /** The changes that the tables lack. */
  #unmerged: TableEntry[] = [];
  #lookupsSinceMerge = 0;
  #receivedAt = 0;
  /** By rule name. A ban is stored under the rule for clients without a plan, and applies to all plans. */
  readonly #versions: ReadonlyMap<string, string>;

  constructor(rules: readonly Rule[]) {
    this.#versions = new Map(rules.toReversed().map(({ name, ruleId }) => [name, ruleId]));
  }

  get id(): string {
    return this.#id;
  }

  get isEmpty(): boolean {
    return this.#id === "";
  }

  /** The tables, and the changes that they lack. */
  get parts(): readonly [NetworkTables, readonly TableEntry[]] {
    return [this.#tables, this.#unmerged];
  }

  /** Returns the tables with all changes. */
  merge(): NetworkTables {
    this.#tables = buildTables(this.#unmerged, this.#tables, this.#receivedAt);
    this.#unmerged = [];
    this.#lookupsSinceMerge = 0;
    return this.#tables;
  }

  /** Returns false if earlier changes are missing. Overlapping connections deliver each change twice. */
  receive({ id, bans, tables = {}, isPartial }: NetworkList, now: EpochMs): boolean {
    const missing = countChanges(this.#id, id);
    if (missing <= 0) {
      return true;
    }
    if (isPartial && !(missing <= bans.length)) {
      return false;
    }
    this.#id = id;
    this.#tables = isPartial ? this.#tables : tables;
    this.#unmerged = isPartial ? this.#unmerged.concat(parseBans(bans.slice(-missing))) : parseBans(bans);
    this.#receivedAt = now;

    if (this.#unmerged.length > MERGE_AFTER) {
      this.merge();
    }
    return true;
  }

  /** Returns the bans that contain a whole range, widest first. */
  search(version: string, range: Prefix, now: number): FoundBan[] {
    if (this.#unmerged.length > 0 && ++this.#lookupsSinceMerge > MERGE_AFTER) {
      this.merge();
    }
    const found = searchTables(this.#tables, version, range, now);
    if (this.#unmerged.length === 0) {
      return found;
    }

    const changes = this.#unmerged.filter(([, prefix]) => containsPrefix(prefix, range));
    const earlier = parseBans(found.map(({ network, until }) => [version, network, until]));
    return searchTables(buildTables([...earlier, ...changes]), version, range, now);
  }

  findByRange({ name }: Rule, range: Prefix, now: number): FoundBan[] {
    return this.#searchAll(name, (version) => this.search(version, range, now));
  }

  findByAddress({ name }: Rule, client: ClientAddress, now: number): FoundBan[] {
    return this.#searchAll(name, (version) => this.findByVersion(version, client, now));
  }

  /** A network's ban does not depend on how the rule counts, so it stays under the id with which it was set. */
  #searchAll(name: string, search: (version: string) => FoundBan[]): FoundBan[] {
    const own = search(this.#versions.get(name) ?? "");
    const earlier = this.groups?.listNetworkVersions(name);
    return earlier?.length ? earlier.flatMap(search).concat(own).sort(byWidth) : own;
  }

  /** Returns the bans that contain an IP address. A NAT64 client is also in the networks of its IPv4 address. */
  findByVersion(version: string, client: ClientAddress, now: number): FoundBan[] {
    if (this.isEmpty || !client.writeInto(address)) {
      return [];
    }
    const words = client.bytes === 4 ? [address[3] as number] : [...address];
    const found = this.search(version, { words, bits: 128 }, now);
    const ipv4 = client.unwrapNat64();
    return ipv4 ? found.concat(this.findByVersion(version, ipv4, now)) : found;
  }

  /** Returns the rejection of a request, if its network is banned under one of these rules. */
  decide(
    rules: readonly Rule[],
    request: Pick<CountedRequest, "listAddresses">,
    now: EpochMs,
  ): Decision | undefined {
    if (this.isEmpty) {
      return undefined;
    }
    let rejection: Decision | undefined;
    for (const rule of rules) {
      for (const client of request.listAddresses(rule)) {
        for (const ban of this.findByAddress(rule, client, now)) {
          if (ban.until > (rejection?.retryAt ?? now)) {
            rejection = createBanRejection(rule, ban);
          }
        }
      }
    }
    return rejection;
  }
}

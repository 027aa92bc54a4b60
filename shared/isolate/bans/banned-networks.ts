/** An isolate's copy of the banned networks. See `shared/protocol/network-bans.ts`. */
import { countChanges, type NetworkList, type NetworkTables } from "../../protocol/network-bans.ts";
import type { ClientAddress } from "../../request/address.ts";
import type { CountedRequest } from "../../rules/keys/request-key.ts";
import type { Prefix } from "../../rules/lists/network.ts";
import { applyBans, type FoundBan, searchTables } from "../../rules/lists/network-table.ts";
import type { Rule } from "../../rules/rule.ts";
import { type EpochMs, epochMs } from "../../time.ts";
import { createAdmission, type Decision } from "../decision.ts";

/** Scratch buffer for the IP address that is being looked up. */
const address = new Uint32Array(4);

export const createBanRejection = (rule: Rule, ban: FoundBan): Decision => ({
  ...createAdmission(rule),
  admitted: false,
  how: "blocked",
  ban: "manual",
  bannedNetwork: ban,
  retryAt: epochMs(ban.until),
});

export class BannedNetworks {
  #list: { readonly id: string; readonly tables: NetworkTables } = { id: "", tables: {} };
  /** The changes that the tables lack. An isolate without requests spends no time on them. */
  #unmerged: NetworkList["bans"] = [];
  #receivedAt = 0;
  /** By rule name. A ban is stored under the rule for clients without a plan, and applies to all plans. */
  readonly #versions: ReadonlyMap<string, string>;

  constructor(rules: readonly Rule[]) {
    this.#versions = new Map(rules.toReversed().map(({ name, version }) => [name, version]));
  }

  get isEmpty(): boolean {
    return this.list.id === "";
  }

  get list(): { readonly id: string; readonly tables: NetworkTables } {
    if (this.#unmerged.length > 0) {
      this.#list = { ...this.#list, tables: applyBans(this.#unmerged, this.#list.tables, this.#receivedAt) };
      this.#unmerged = [];
    }
    return this.#list;
  }

  /** Returns false if earlier changes are missing. Overlapping connections deliver each change twice. */
  receive({ id, bans, tables = {}, isPartial }: NetworkList, now: EpochMs): boolean {
    const missing = countChanges(this.#list.id, id);
    if (missing <= 0) {
      return true;
    }
    if (isPartial && !(missing <= bans.length)) {
      return false;
    }
    this.#list = { id, tables: isPartial ? this.#list.tables : tables };
    this.#unmerged = isPartial ? [...this.#unmerged, ...bans.slice(-missing)] : bans;
    this.#receivedAt = now;
    return true;
  }

  /** Returns the bans that contain a whole range, widest first. */
  findByRange({ name }: Rule, range: Prefix, now: number): FoundBan[] {
    return searchTables(this.list.tables, this.#versions.get(name) ?? "", range, now);
  }

  findByAddress({ name }: Rule, client: ClientAddress, now: number): FoundBan[] {
    return this.findByVersion(this.#versions.get(name) ?? "", client, now);
  }

  /** Returns the bans that contain an IP address. A NAT64 client is also in the networks of its IPv4 address. */
  findByVersion(version: string, client: ClientAddress, now: number): FoundBan[] {
    if (this.isEmpty || !client.writeInto(address)) {
      return [];
    }
    const words = client.bytes === 4 ? [address[3] as number] : [...address];
    const found = searchTables(this.list.tables, version, { words, bits: 128 }, now);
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

/** Finds the site-wide bans in an isolate's banned networks. `shared/rules/lists/site-bans.ts` has their format. */
import { hex64 } from "../../keys/hash.ts";
import { KeyHasher } from "../../keys/key.ts";
import type { NetworkTables } from "../../protocol/network-bans.ts";
import type { ClientAddress } from "../../request/address.ts";
import type { CountedRequest } from "../../rules/keys/request-key.ts";
import { type Prefix, parseNetwork } from "../../rules/lists/network.ts";
import { type FoundBan, listFirstHalves } from "../../rules/lists/network-table.ts";
import {
  formatSiteKey,
  isSiteVersion,
  SITE_VERSION,
  type SiteEntry,
  WHOLE_SITE,
} from "../../rules/lists/site-bans.ts";
import { parseRuleTable, type Rule } from "../../rules/rule.ts";
import type { RuleSet } from "../../rules/rule-set.ts";
import type { EpochMs } from "../../time.ts";
import type { Decision } from "../decision.ts";
import { type BannedNetworks, createBanRejection } from "./banned-networks.ts";

/** The bans whose addresses were hashed in the same way. */
interface HashedGroup {
  readonly ruleVersion: string;
  readonly hasherWords: readonly [number, number];
  /** One for the current secret, and one for each earlier secret that has bans. */
  readonly hashers: readonly KeyHasher[];
  readonly ipv4Prefix: number;
  readonly ipv6Prefix: number;
}

let siteRule: Rule | undefined;

/** Stands in for a rule where a result or a response needs one. It counts nothing. */
export function getSiteRule(): Rule {
  siteRule ??= {
    ...(parseRuleTable({ site: { limit: 1, window: "1m" } }).rules[0] as Rule),
    name: WHOLE_SITE,
    ruleId: SITE_VERSION,
  };
  return siteRule;
}

const toSiteBans = (ruleVersion: string, bans: readonly FoundBan[]): FoundBan[] =>
  bans.map(({ network, until }) => ({
    network: formatSiteKey({ ruleVersion, network }),
    until,
    isSiteWide: true,
  }));

export class SiteBans {
  readonly hasher: KeyHasher;
  /** False with `ENFORCE = false`. */
  readonly isEnforced: boolean;
  readonly #networks: BannedNetworks;
  readonly #secret: Readonly<ArrayLike<number>>;
  /** The list that the next two fields describe, and the tables in which it was last read. */
  #listId = "";
  #groupsId: string | undefined;
  #tables: NetworkTables | undefined;
  #hasNetworks = false;
  #groups: HashedGroup[] = [];

  constructor(networks: BannedNetworks, secret: Readonly<ArrayLike<number>>, isEnforced: boolean) {
    this.hasher = new KeyHasher(secret, SITE_VERSION);
    this.isEnforced = isEnforced;
    this.#networks = networks;
    this.#secret = secret;
  }

  /** Identifies the secret with which addresses are hashed. */
  get hashId(): string {
    return this.hasher.hash("").slice(16);
  }

  get isEmpty(): boolean {
    const { id, groups } = this.#networks;
    if (this.#groupsId !== groups?.id) {
      [this.#groupsId, this.#listId, this.#tables] = [groups?.id, "outdated", undefined];
    }
    if (this.#listId !== id) {
      this.#readList();
    }
    return !this.#hasNetworks && this.#groups.length === 0;
  }

  #readList(): void {
    const [tables, unmerged] = this.#networks.parts;
    this.#listId = this.#networks.id;

    if (tables !== this.#tables) {
      this.#tables = tables;
      this.#hasNetworks = false;
      this.#groups = [];
      for (const [name, table] of Object.entries(tables).filter(([name]) => isSiteVersion(name))) {
        const [ruleVersion = ""] = name.split(".");
        for (const words of ruleVersion === SITE_VERSION ? [[]] : listFirstHalves(table)) {
          this.#noteBan(ruleVersion, words);
        }
      }
    }

    for (const [ruleVersion, { words }] of unmerged) {
      if (isSiteVersion(ruleVersion)) {
        this.#noteBan(ruleVersion, words);
      }
    }
  }

  /** @param words the ban's address, of which a hashed one starts with the version of its hasher */
  #noteBan(ruleVersion: string, [high = 0, low = 0]: readonly number[]): void {
    const isKnown = (group: HashedGroup): boolean =>
      group.ruleVersion === ruleVersion && group.hasherWords[0] === high && group.hasherWords[1] === low;
    if (ruleVersion === SITE_VERSION) {
      this.#hasNetworks = true;
    } else if (!this.#groups.some(isKnown)) {
      const prefixes = Number.parseInt(ruleVersion.slice(-4), 16);
      const secrets = [
        this.#secret,
        ...(this.#networks.groups?.listSiteSecrets() ?? []).map(({ keys }) => keys),
      ];
      this.#groups.push({
        ruleVersion,
        hasherWords: [high, low],
        hashers: secrets.map((secret) => new KeyHasher(secret, hex64(high, low))),
        ipv4Prefix: prefixes >> 8,
        ipv6Prefix: prefixes & 0xff,
      });
    }
  }

  /** Returns the ban of an entry, and those of the networks that contain it. */
  findByEntry({ ruleVersion, network }: SiteEntry, now: number): FoundBan[] {
    const range = parseNetwork(network) as Prefix;
    return toSiteBans(ruleVersion, this.#networks.search(ruleVersion, range, now));
  }

  findByAddress(client: ClientAddress, now: number): FoundBan[] {
    if (this.isEmpty) {
      return [];
    }
    const found = this.#hasNetworks
      ? toSiteBans(SITE_VERSION, this.#networks.findByVersion(SITE_VERSION, client, now))
      : [];
    for (const { ruleVersion, hasherWords, hashers, ipv4Prefix, ipv6Prefix } of this.#groups) {
      for (const hasher of hashers) {
        hasher.tag(client.toKey(ipv6Prefix, ipv4Prefix));
        const words = [hasherWords[0], hasherWords[1], hasher.hi >>> 0, hasher.lo >>> 0];
        const bans = this.#networks.search(ruleVersion, { words, bits: 128 }, now);
        if (bans.length > 0) {
          found.push(...toSiteBans(ruleVersion, bans));
        }
      }
    }
    return found;
  }

  /** Returns the rejection of a request or a call, under the first of its rules. */
  decide(set: RuleSet, request: CountedRequest, now: EpochMs): Decision | undefined {
    if (this.isEmpty || !this.isEnforced || request.isAllowListed) {
      return undefined;
    }
    let rejection: Decision | undefined;
    for (const rule of request.namedRules ?? [set.enforced[0] ?? set.rules[0] ?? getSiteRule()]) {
      for (const client of request.listAddresses(rule)) {
        for (const ban of this.findByAddress(client, now)) {
          if (ban.until > (rejection?.retryAt ?? now)) {
            rejection = createBanRejection(rule, ban);
          }
        }
      }
    }
    return rejection?.rule.name === WHOLE_SITE ? { ...rejection, isUnreported: true } : rejection;
  }
}

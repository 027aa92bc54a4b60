/** Finds the bans of a rejected client that is known only by its hash. */
import { getTagDigits } from "../../../shared/keys/key.ts";
import type { FoundBan } from "../../../shared/rules/lists/network-table.ts";
import { parseSiteKey } from "../../../shared/rules/lists/site-bans.ts";
import type { DeniedClient } from "./denials.ts";

type RejectedClient = Pick<DeniedClient, "rule" | "hash" | "siteKey" | "networkBan"> & {
  readonly others: readonly (readonly [version: string, hash: string])[];
};

interface BanSource {
  getNetworkBanEnd(ruleVersion: string, network: string): number | undefined;
}

/** Lists the keys that a site-wide ban of the client can have: that of its address, and that of its hash under each rule. */
export function listSiteKeys({ rule, hash, others, siteKey }: RejectedClient): readonly string[] {
  if (siteKey === undefined) {
    return [];
  }
  const prefixes = siteKey.slice(-4);
  const hashes = [[rule, hash] as const, ...others];
  return [siteKey, ...hashes.map(([version, one]) => `hash=${version}${getTagDigits(one)}${prefixes}`)];
}

/**
 * Returns the client's longest ban. Bans may have been set, shortened or lifted since its last rejection. If none
 * remains, the ban that caused that rejection is returned with an end in the past.
 */
export function findCurrentBan(hub: BanSource, client: RejectedClient, now: number): FoundBan | undefined {
  const update = (ban: FoundBan): FoundBan => {
    const { ruleVersion = client.rule, network = ban.network } =
      (ban.isSiteWide && parseSiteKey(ban.network)) || {};
    return { ...ban, until: hub.getNetworkBanEnd(ruleVersion, network) ?? ban.until };
  };
  let longest = client.networkBan && update(client.networkBan);
  for (const network of listSiteKeys(client)) {
    const ban = update({ network, until: 0, isSiteWide: true });
    if (ban.until > Math.max(now, longest?.until ?? 0)) {
      longest = ban;
    }
  }
  return longest;
}

/**
 * The format of site-wide bans. Hubs store them as the banned networks of a rule version that no rule has, so they need no rows or
 * messages of their own.
 *
 *     the ban of         its key                             rule version              network
 *     a network          ip=198.51.100.0/24                  ffffffffffff 0000         198.51.100.0/24
 *     a hashed address   hash=<version><tag><prefixes>       ffffffffffff <prefixes>   <version><tag> as an IPv6 address
 *
 * `tag` is that of the address under the hasher of `version`. `prefixes` are the bits of an IPv4 and of an IPv6 address
 * that were hashed. So the ban of a hash outlasts the rule that it was shown for.
 */
import { hex64 } from "../../keys/hash.ts";
import { getTagDigits } from "../../keys/key.ts";
import { IP_PREFIX } from "../../request/address.ts";
import type { Rule } from "../rule.ts";
import { formatPrefix, isWithinClient, parseNetwork } from "./network.ts";

/** The rule name of a site-wide ban. No rule can have it. */
export const WHOLE_SITE = "*";

export const SITE_VERSION_PREFIX = "ffffffffffff";
/** The rule version of the networks. Its hasher also hashes the addresses that an operator enters. */
export const SITE_VERSION: string = `${SITE_VERSION_PREFIX}0000`;

export const isSiteVersion = (version: string): boolean => version.startsWith(SITE_VERSION_PREFIX);

export const isHashedSiteVersion = (version: string): boolean =>
  isSiteVersion(version) && version !== SITE_VERSION;

/** A site-wide ban as a hub names it. */
export interface SiteEntry {
  readonly ruleVersion: string;
  readonly network: string;
}

/** How an address is hashed. */
export type AddressHashing = Pick<Rule, "ruleId" | "ipv4Prefix" | "ipv6Prefix">;

export const DEFAULT_HASHING: AddressHashing = { ruleId: SITE_VERSION, ipv6Prefix: 64 };

const HASHED_KEY = /^hash=([\da-f]{32})((?:0[1-9a-f]|1[\da-f]|20)(?:[2-7][\da-f]|80))$/;

export const formatHashedKey = (
  { ruleId, ipv4Prefix = 32, ipv6Prefix }: AddressHashing,
  hash: string,
): string => `hash=${ruleId}${getTagDigits(hash)}${hex64(0, (ipv4Prefix << 8) | ipv6Prefix).slice(-4)}`;

/** Parses a network, or the key of a hashed address. */
export function parseSiteKey(key: string): SiteEntry | undefined {
  const [, digits, prefixes] = HASHED_KEY.exec(key) ?? [];
  const words = digits?.match(/.{8}/g)?.map((word) => Number.parseInt(word, 16));
  const network = words ? formatPrefix({ words, bits: 128 }) : parseNetwork(key)?.text;
  return network === undefined
    ? undefined
    : { ruleVersion: prefixes ? SITE_VERSION_PREFIX + prefixes : SITE_VERSION, network };
}

export function formatSiteKey({ ruleVersion, network }: SiteEntry): string {
  if (ruleVersion === SITE_VERSION) {
    return IP_PREFIX + network;
  }
  const [a = 0, b = 0, c = 0, d = 0] = parseNetwork(network)?.words ?? [];
  return `hash=${hex64(a, b)}${hex64(c, d)}${ruleVersion.slice(-4)}`;
}

/** False for the key of a network that covers several clients. */
export function isOneClient(key: string): boolean {
  const network = parseNetwork(key);
  return network === undefined || isWithinClient(network, DEFAULT_HASHING);
}

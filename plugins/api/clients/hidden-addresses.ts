/**
 * Finds out whether a client that is known only by its hash is in one of some networks, by hashing each of their IP
 * addresses. The address is used to look up bans and lists, and is never returned.
 */
import { parseTag } from "../../../shared/keys/key.ts";
import { ClientAddress, IP_PREFIX } from "../../../shared/request/address.ts";
import { formatPrefix, parseNetwork } from "../../../shared/rules/lists/network.ts";
import { listRanges } from "../../../shared/rules/lists/network-table.ts";
import { SITE_VERSION } from "../../../shared/rules/lists/site-bans.ts";
import type { RuleHandle } from "../../../worker/engine/rule-handle.ts";
import { type Counter, lookUp } from "../../../worker/operations/counter.ts";

/** The widest network that is searched is a /16, or a /48 for IPv6. */
const HOST_BITS_MAX = 16;
/** Bounds the CPU time of one search to a few milliseconds. */
const ADDRESSES_MAX = 2 ** HOST_BITS_MAX + 4_096;

/** Every read searches the bans that no hint names, so they get a smaller part: 64 networks of the size /24. */
const UNHINTED_ADDRESSES_MAX = 16_384;
const UNHINTED_NETWORKS_MAX = 256;

/** Returns the banned networks that apply under a rule, unless there are too many. Bans from code and imports have no hints. */
function listBannedNetworks({ limiter, rule }: RuleHandle): readonly string[] {
  const tables = limiter.networks.merge();
  const versions = limiter.rules.flatMap(({ name, ruleId }) => (name === rule.name ? ruleId : []));
  return [...new Set([SITE_VERSION, ...versions, ...limiter.groups.listNetworkVersions(rule.name)])]
    .flatMap((version) => listRanges(tables, version, UNHINTED_NETWORKS_MAX, Date.now()))
    .map(formatPrefix);
}

/** Calls `visit` for each client of a network or a single address. Returns their number, or 0 if there are too many. */
function visitClients(text: string, max: number, visit: (client: ClientAddress) => void): number {
  const network = parseNetwork(text);
  const client = new ClientAddress().read((network?.text ?? text).split("/")[0] as string);
  const isIPv4 = client.bytes === 4;
  const hostBits = network === undefined ? 0 : Math.max(0, (isIPv4 ? 32 : 64) - network.bits);
  const count = 2 ** hostBits;
  if (client.bytes === 0 || hostBits > HOST_BITS_MAX || count > max) {
    return 0;
  }

  // The last 16 bits of a client are the high half of a word. IPv4 has their two bytes in reverse order.
  const index = isIPv4 ? 0 : 1;
  const first = client.words[index] as number;
  for (let host = 0; host < count; host += 1) {
    client.words[index] = first | (isIPv4 ? ((host >> 8) << 16) | (host << 24) : host << 16);
    visit(client);
  }
  return count;
}

/** Searches the networks, the rule's lists and its other bans. Returns a counter with a readable key for each hash that it finds. */
export function findHiddenAddresses(
  handle: RuleHandle,
  hashes: readonly string[],
  networks: readonly string[],
): ReadonlyMap<string, Counter> {
  const found = new Map<string, Counter>();
  const { rule, hasher } = handle;
  if (`${rule.key}` !== "ip" || hashes.length === 0) {
    return found;
  }

  const wanted = new Set(hashes.map((hash) => parseTag(hash).hi | 0));
  const check = (client: ClientAddress): void => {
    hasher.tag(client.toKey(rule.ipv6Prefix, rule.ipv4Prefix));
    const counter = wanted.has(hasher.hi) ? lookUp(handle, IP_PREFIX + client.format(128)) : undefined;
    if (counter !== undefined) {
      found.set(counter.hash, counter);
    }
  };

  let remaining = ADDRESSES_MAX;
  for (const text of [...networks, ...(rule.siteAllow ?? []), ...rule.allow, ...rule.deny]) {
    remaining -= visitClients(text, remaining, check);
  }

  remaining = Math.min(remaining, UNHINTED_ADDRESSES_MAX);
  for (const text of listBannedNetworks(handle).filter((network) => !networks.includes(network))) {
    remaining -= visitClients(text, remaining, check);
  }
  return found;
}

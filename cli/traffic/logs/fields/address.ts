/** Parses the client's IP address in the various forms that logs use. */
import { isIP } from "node:net";
import { ClientAddress, normalizeIpAddress } from "../../../../shared/request/address.ts";
import { IpRanges, parseIpRange } from "../../../../shared/rules/lists/ip-ranges.ts";
import type { LogEntry } from "../entry.ts";
import { Memo } from "../memo.ts";

/** Whether the text ends in a placeholder, as `198.51.100.x`, `198.51.*.*` and `2001:db8::xxxx` do. */
export function isMaskedAddress(text: string): boolean {
  const last = text[text.length - 1];
  return last === "x" || last === "X" || last === "*";
}

export const unmaskAddress = (text: string): string => text.replace(/(?<=[.:])[x*]+(?=[.:]|$)/gi, "0");

/**
 * Extracts the IP address from `203.0.113.9`, `203.0.113.9:51554`, `2001:db8::1` or `[2001:db8::1]:443`. A
 * masked address is returned as it is, for `MaskDetector`.
 */
export function parseIpAddress(text: string): string | undefined {
  if (isIP(isMaskedAddress(text) ? unmaskAddress(text) : text) !== 0) {
    return text;
  }
  const bare = /^\[([^\]]+)\](?::\d+)?$/.exec(text)?.[1] ?? /^([\d.]+):\d+$/.exec(text)?.[1];
  return bare !== undefined && isIP(bare) !== 0 ? bare : undefined;
}

/** Networks that are not publicly routable: private, loopback, link-local and carrier-grade NAT. */
const PRIVATE =
  "10.0.0.0/8 127.0.0.0/8 169.254.0.0/16 192.168.0.0/16 172.16.0.0/12 100.64.0.0/10 ::1 fc00::/7 fe80::/10";
/**
 * Cloudflare's IP ranges, from https://www.cloudflare.com/ips/. An origin behind Cloudflare sees these as its
 * peers.
 */
const CLOUDFLARE =
  "173.245.48.0/20 103.21.244.0/22 103.22.200.0/22 103.31.4.0/22 141.101.64.0/18 108.162.192.0/18 190.93.240.0/20 " +
  "188.114.96.0/20 197.234.240.0/22 198.41.128.0/17 162.158.0.0/15 104.16.0.0/13 104.24.0.0/14 172.64.0.0/13 " +
  "131.0.72.0/22 2400:cb00::/32 2606:4700::/32 2803:f800::/32 2405:b500::/32 2405:8100::/32 2a06:98c0::/29 2c0f:f248::/32";
/** The networks that can lie between a Worker and the server that wrote a log. */
export const OWN_NETWORKS = `${PRIVATE} ${CLOUDFLARE}`;

/** Returns a function that tests whether an IP address is in one of the space-separated networks. */
export function createNetworkMatcher(networks: string): (address: string) => boolean {
  const ranges = new IpRanges(networks.split(" ").flatMap((network) => parseIpRange(network) ?? []));
  const parser = new ClientAddress();
  return (address) => ranges.has(parser.read(address));
}

export const isPrivate = createNetworkMatcher(PRIVATE);
export const isCloudflare = createNetworkMatcher(CLOUDFLARE);

const networks = new Memo((address) => ({ text: normalizeIpAddress(address) ?? address }));

/**
 * Returns the key that a rule counts an IP address under by default: the address itself for IPv4, its /64
 * network for IPv6.
 */
export const toClientKey = (address: string): string =>
  address.includes(":") ? networks.get(address).text : address;

/** Where a request came from, according to the log. `ClientResolver` determines the actual client. */
export type ClientOrigin = Pick<LogEntry, "client" | "forwarded">;

/**
 * Parses an IP address, or a list such as `203.0.113.9, 192.0.2.1` whose last entry is the connecting
 * address.
 */
export function parseClientOrigin(text: string): ClientOrigin | undefined {
  const lastComma = text.lastIndexOf(",");
  const client = parseIpAddress(text.slice(lastComma + 1).trim());
  if (client === undefined) {
    return undefined;
  }
  return lastComma < 0 ? { client } : { client, forwarded: text };
}

/** The client's address, as the many fields write it. */
import { isIP } from "node:net";
import { ClientAddress, canonicalAddress } from "../../shared/request/address.ts";
import { IpRanges, readIpRange } from "../../shared/rules/ip-ranges.ts";
import type { LogEntry } from "./entry.ts";
import { Memo } from "./memo.ts";

/** The address in `203.0.113.9`, `203.0.113.9:51554`, `2001:db8::1` or `[2001:db8::1]:443`. */
export function clientAddress(text: string): string | undefined {
  if (isIP(text) !== 0) return text;
  const bare = /^\[([^\]]+)\](?::\d+)?$/.exec(text)?.[1] ?? /^([\d.]+):\d+$/.exec(text)?.[1];
  return bare !== undefined && isIP(bare) !== 0 ? bare : undefined;
}

/** Addresses that nobody has on the Internet: private ones, this machine, links. */
const PRIVATE =
  "10.0.0.0/8 127.0.0.0/8 169.254.0.0/16 192.168.0.0/16 172.16.0.0/12 100.64.0.0/10 ::1 fc00::/7 fe80::/10";
/** Cloudflare's own addresses, as https://www.cloudflare.com/ips/ lists them: an origin sees these. */
const CLOUDFLARE =
  "173.245.48.0/20 103.21.244.0/22 103.22.200.0/22 103.31.4.0/22 141.101.64.0/18 108.162.192.0/18 190.93.240.0/20 " +
  "188.114.96.0/20 197.234.240.0/22 198.41.128.0/17 162.158.0.0/15 104.16.0.0/13 104.24.0.0/14 172.64.0.0/13 " +
  "131.0.72.0/22 2400:cb00::/32 2606:4700::/32 2803:f800::/32 2405:b500::/32 2405:8100::/32 2a06:98c0::/29 2c0f:f248::/32";
/** The networks between a Worker and the server that wrote a log. */
export const OWN_NETWORKS = `${PRIVATE} ${CLOUDFLARE}`;

/** Tests whether an address is in one of the networks, which have blanks between them. */
export function isIn(networks: string): (address: string) => boolean {
  const ranges = new IpRanges(networks.split(" ").flatMap((network) => readIpRange(network) ?? []));
  const read = new ClientAddress();
  return (address) => ranges.has(read.read(address));
}

export const isPrivate = isIn(PRIVATE);
export const isCloudflare = isIn(CLOUDFLARE);

const networks = new Memo((address) => ({ text: canonicalAddress(address) ?? address }));

/** The client that an address is under a rule with the default key: of IPv6 its /64 network. */
export const networkOf = (address: string): string =>
  address.includes(":") ? networks.get(address).text : address;

/** Where a request came from, as a log says it. `Senders` decides who the client is. */
export type Origin = Pick<LogEntry, "client" | "forwarded">;

/** Reads an address, or a list such as `203.0.113.9, 192.0.2.1`, which ends with the address that connected. */
export function originIn(text: string): Origin | undefined {
  const last = text.lastIndexOf(",");
  const client = clientAddress(text.slice(last + 1).trim());
  if (client === undefined) return undefined;
  return last < 0 ? { client } : { client, forwarded: text };
}

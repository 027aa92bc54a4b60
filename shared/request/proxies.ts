/**
 * Finds the client's IP address behind the proxies that are listed in `TRUSTED_PROXIES`.
 *
 *    X-Forwarded-For: 192.0.2.66, 203.0.113.9, 10.0.0.7      connecting address: 10.0.0.8
 *                     forged      the client   a trusted proxy                   a trusted proxy
 *
 * Each proxy appends the IP address that connected to it, so the list is read from the right. The first
 * address that is not a trusted proxy is the client. The client may have forged everything further left.
 */
import { type IpRange, IpRanges, parseIpRange } from "../rules/lists/ip-ranges.ts";
import type { VariableProblem } from "../rules/variables/variables.ts";
import { ClientAddress } from "./address.ts";
import { type Connection, isWorkersIp, readCaller } from "./caller.ts";

export interface TrustedProxies {
  readonly networks: IpRanges;
  /** Workers of other zones, as `worker:example.com`. */
  readonly workers: readonly string[];
  /** A request with one of these headers and values comes from a proxy, whatever its IP address. */
  readonly secrets: readonly (readonly [header: string, value: string])[];
  /** The header in which proxies pass the client's IP address, in lower case. */
  readonly header: string;
}

const FORWARDED_FOR = "x-forwarded-for";

/**
 * `Forwarded` is refused: its entries are not plain IP addresses, and they may contain text from the client.
 */
const ENTRY = /^(?:header:([\w-]+)=(.{16,})|client:(?!forwarded$)([\w-]+)|(worker:[a-z\d][a-z\d.-]*))$/i;
const ALLOWED =
  "a list of networks, worker:ZONE or header:NAME=SECRET (at least 16 characters), and at most one client:HEADER whose header has plain IP addresses";

/**
 * Parses `TRUSTED_PROXIES`, an array or a comma-separated string. If one entry is invalid, no proxy is
 * trusted. Otherwise a mistyped `client:` would let clients choose their own IP address in the default
 * header.
 */
export function parseTrustedProxies(value: unknown): {
  readonly proxies?: TrustedProxies;
  readonly problems: readonly VariableProblem[];
} {
  const entries: readonly unknown[] =
    typeof value === "string" ? (value.match(/[^\s,]+/g) ?? []) : [value ?? []].flat();
  const ranges: IpRange[] = [];
  const workers: string[] = [];
  const secrets: [string, string][] = [];
  let header: string | undefined;
  for (const [at, entry] of entries.entries()) {
    const text = typeof entry === "string" ? entry : "";
    const range = parseIpRange(text);
    const [, name, secret, client, worker] = ENTRY.exec(text) ?? [];
    if (range) {
      ranges.push(range);
    } else if (worker) {
      workers.push(worker.toLowerCase());
    } else if (name && secret) {
      secrets.push([name.toLowerCase(), secret]);
    } else if (client && !header && entries.length > 1) {
      header = client.toLowerCase();
    }
    // The entry is not quoted, as it may be a secret.
    else {
      return {
        problems: [
          { name: "TRUSTED_PROXIES", found: `an invalid entry at position ${at + 1}`, allowed: ALLOWED },
        ],
      };
    }
  }
  if (entries.length === 0) {
    return { problems: [] };
  }
  header ??= FORWARDED_FOR;
  return { proxies: { networks: new IpRanges(ranges), workers, secrets, header }, problems: [] };
}

/** Scratch object for the IP address that is being checked. */
const address = new ClientAddress();
/** `203.0.113.9:51554` or `[2001:db8::1]:443`, as some load balancers write a client. */
const WITH_PORT = /^(?:\[(.*)\]|([\d.]+))(?::\d+)?$/;

/**
 * Returns the client's IP address: the one that trusted proxies forward, or else the connecting one. An entry
 * that is not an IP address ends the search, and the request is attributed to the proxy that wrote the entry.
 */
export function resolveClientIp(connection: Connection, proxies: TrustedProxies): string | null {
  let clientIp = connection.client;
  readCaller(address, connection);
  const isTrusted =
    isProxy(proxies) ||
    proxies.workers.includes(address.alias ?? "") ||
    proxies.secrets.some(([header, secret]) => matchesSecret(connection.header(header) ?? "", secret));
  if (!isTrusted) {
    return clientIp;
  }
  // Cloudflare appends the connecting address, which is not in a trusted network if a secret or a zone made
  // it trusted. That entry is skipped only once: further left the same address is a client, because all
  // Workers share one.
  let appended = proxies.header === FORWARDED_FOR ? clientIp : null;
  for (const entry of (connection.header(proxies.header) ?? "").split(",").reverse()) {
    const forwardedIp = removePort(entry.trim(), proxies.header);
    if (address.read(forwardedIp).bytes === 0) {
      break;
    }
    clientIp = forwardedIp;
    if (forwardedIp !== appended && !isProxy(proxies)) {
      break;
    }
    appended = null;
  }
  return clientIp;
}

/**
 * CloudFront appends the port to an IPv6 address without brackets. `2001:db8::1:443` is also a valid address, so
 * it loses its end only in the header that always has a port.
 */
function removePort(entry: string, header: string): string {
  if (WITH_PORT.test(entry)) {
    return entry.replace(WITH_PORT, "$1$2");
  }
  const hasPort = header === "cloudfront-viewer-address" || address.read(entry).bytes === 0;
  const bare = entry.replace(/:\d{1,5}$/, "");
  return hasPort && address.read(bare).bytes > 0 ? bare : entry;
}

/** Anyone can deploy a Worker, so the IP address that Workers share is never trusted by network. */
const isProxy = ({ networks }: TrustedProxies): boolean => networks.has(address) && !isWorkersIp(address);

/** Compares in constant time, wherever the strings differ. */
function matchesSecret(sent: string, secret: string): boolean {
  let difference = sent.length ^ secret.length;
  for (let at = 0; at < secret.length; at++) {
    difference |= sent.charCodeAt(at) ^ secret.charCodeAt(at);
  }
  return difference === 0;
}

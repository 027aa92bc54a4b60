/**
 * Finds the client behind a proxy that the site's owner trusts: `TRUSTED_PROXIES`.
 *
 *   X-Forwarded-For: 192.0.2.66, 203.0.113.9, 10.0.0.7      connecting address: 10.0.0.8
 *                    invented    the client   a trusted proxy                   a trusted proxy
 *
 * Each proxy appends the address that connected to it, so the list is read from the right. The first address
 * that is no proxy's is the client. The client may have written everything further left.
 */
import { type IpRange, IpRanges, readIpRange } from "../rules/ip-ranges.ts";
import type { VariableProblem } from "../rules/variables.ts";
import { ClientAddress } from "./address.ts";
import { type Connection, isOfWorkers, readCaller } from "./caller.ts";

export interface TrustedProxies {
  readonly networks: IpRanges;
  /** Workers of other zones, as `worker:example.com`. */
  readonly workers: readonly string[];
  /** A request with one of these headers and values comes from a proxy, whatever its address. */
  readonly secrets: readonly (readonly [header: string, value: string])[];
  /** The header in which proxies name the client, in lower case. */
  readonly header: string;
}

const FORWARDED_FOR = "x-forwarded-for";

/** `Forwarded` is refused: its entries are no plain addresses, and they may contain a client's text. */
const ENTRY = /^(?:header:([\w-]+)=(.{16,})|client:(?!forwarded$)([\w-]+)|(worker:[a-z\d][a-z\d.-]*))$/i;
const ALLOWED =
  "a list of networks, worker:ZONE or header:NAME=SECRET (16 characters or more), and one client:HEADER of plain addresses";

/**
 * Reads `TRUSTED_PROXIES`, a list or a text with commas. One wrong entry makes nobody trusted: with a mistyped
 * `client:`, clients could name themselves in the default header.
 */
export function readProxies(said: unknown): {
  readonly proxies?: TrustedProxies;
  readonly problems: readonly VariableProblem[];
} {
  const entries: readonly unknown[] =
    typeof said === "string" ? (said.match(/[^\s,]+/g) ?? []) : [said ?? []].flat();
  const ranges: IpRange[] = [];
  const workers: string[] = [];
  const secrets: [string, string][] = [];
  let header: string | undefined;
  for (const [at, entry] of entries.entries()) {
    const text = typeof entry === "string" ? entry : "";
    const range = readIpRange(text);
    const [, name, secret, client, worker] = ENTRY.exec(text) ?? [];
    if (range) ranges.push(range);
    else if (worker) workers.push(worker.toLowerCase());
    else if (name && secret) secrets.push([name.toLowerCase(), secret]);
    else if (client && !header && entries.length > 1) header = client.toLowerCase();
    // The entry is not quoted, as it may be a secret.
    else
      return { problems: [{ name: "TRUSTED_PROXIES", found: `a wrong entry ${at + 1}`, allowed: ALLOWED }] };
  }
  if (entries.length === 0) return { problems: [] };
  header ??= FORWARDED_FOR;
  return { proxies: { networks: new IpRanges(ranges), workers, secrets, header }, problems: [] };
}

/** Receives each address while it is looked at. */
const address = new ClientAddress();
/** `203.0.113.9:51554` or `[2001:db8::1]:443`, as some load balancers write a client. */
const WITH_PORT = /^(?:\[(.*)\]|([\d.]+))(?::\d+)?$/;

/**
 * The address of the client that sent a request: the one that trusted proxies name, or else the connecting
 * one. An entry that is no address ends the search, and the request counts as that of the proxy which wrote it.
 */
export function senderOf(connection: Connection, proxies: TrustedProxies): string | null {
  let sender = connection.client;
  readCaller(address, connection);
  const isTrusted =
    isProxy(proxies) ||
    proxies.workers.includes(address.alias ?? "") ||
    proxies.secrets.some(([header, secret]) => isSecret(connection.header(header) ?? "", secret));
  if (!isTrusted) return sender;
  // Cloudflare appends the connecting address, which is in no network if a secret or a zone made it trusted.
  // Further left the same address is a client's: all Workers have one.
  let appended = proxies.header === FORWARDED_FOR ? sender : null;
  for (const entry of (connection.header(proxies.header) ?? "").split(",").reverse()) {
    const named = entry.trim().replace(WITH_PORT, "$1$2");
    if (address.read(named).bytes === 0) break;
    sender = named;
    if (named !== appended && !isProxy(proxies)) break;
    appended = null;
  }
  return sender;
}

/** Anybody can deploy a Worker, so no network makes their common address trusted. */
const isProxy = ({ networks }: TrustedProxies): boolean => networks.has(address) && !isOfWorkers(address);

/** Compares in a time that does not depend on where the texts differ. */
function isSecret(sent: string, secret: string): boolean {
  let difference = sent.length ^ secret.length;
  for (let at = 0; at < secret.length; at++) difference |= sent.charCodeAt(at) ^ secret.charCodeAt(at);
  return difference === 0;
}

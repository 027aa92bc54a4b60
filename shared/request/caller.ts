/**
 * Identifies clients whose IP address is shared or hidden. The headers used here are trusted only if the IP
 * address shows that the platform has set them.
 */
import { ClientAddress, IP_PREFIX } from "./address.ts";
import type { RequestAttributes } from "./attributes.ts";

/** The IP address that all requests from Workers in other zones share. */
const WORKERS_IP_TEXT = "2a06:98c0:3600::103";
const WORKERS_IP = new ClientAddress().read(WORKERS_IP_TEXT);
/**
 * A zone's name. If a client adds a header of its own, the joined value contains a comma and does not match.
 */
const ZONE = /^[a-z\d][a-z\d.-]{0,252}$/i;

/** A zone setting that hides client IP addresses. */
export type HiddenIpCause = "removed" | "pseudo-ipv4";

/** The request attributes that identify who connected. */
export type Connection = Pick<RequestAttributes, "client" | "networkLocation" | "header">;

export const isWorkersIp = ({ bytes, words }: ClientAddress): boolean =>
  bytes === 8 && words.every((word, at) => word === WORKERS_IP.words[at]);

/**
 * Reads the client's identity into `client`. Returns the setting that hides its IP address, if there is one.
 */
export function readCaller(client: ClientAddress, connection: Connection): HiddenIpCause | undefined {
  const first = client.read(connection.client).words[0];
  if (connection.client === null) {
    client.alias = connection.networkLocation;
    return "removed";
  }
  if (client.bytes === 8 && first === WORKERS_IP.words[0]) {
    const zone = isWorkersIp(client) && connection.header("cf-worker");
    if (zone && ZONE.test(zone)) {
      client.alias = `worker:${zone.toLowerCase()}`;
    }
  } else if (client.bytes === 4 && ((first as number) & 0xf0) === 0xf0) {
    // IP addresses from 240.0.0.0 up are not assigned. Pseudo IPv4 uses them in place of an IPv6 address,
    // which is in another header.
    if (client.read(connection.header("cf-connecting-ipv6") ?? null).bytes !== 8) {
      client.read(connection.client);
    }
    return "pseudo-ipv4";
  }
  return undefined;
}

/** True if the text is an alias that `readCaller` uses in place of an IP address. */
export const isAlias = (text: string): boolean =>
  text.startsWith("worker:") ? ZONE.test(text.slice("worker:".length)) : /^as\d+@[\d.,-]*$/.test(text);

/** Returns the client that a key such as `ip=worker:example.com` names. */
export function parseWorkerKey(key: string): ClientAddress | undefined {
  const alias = key.slice(IP_PREFIX.length);
  if (!key.startsWith("ip=worker:") || !isAlias(alias)) {
    return undefined;
  }
  const client = new ClientAddress().read(WORKERS_IP_TEXT);
  client.alias = alias.toLowerCase();
  return client;
}

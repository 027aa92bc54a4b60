/**
 * Identifies clients whose address is shared or hidden. The headers used here are trusted only if the address
 * shows that the platform has set them.
 */
import { ClientAddress } from "./address.ts";
import type { Traits } from "./traits.ts";

/** The common address of all requests from Workers in other zones. */
const WORKERS = new ClientAddress().read("2a06:98c0:3600::103");
/**
 * A zone's name. If a client adds a header of its own, the joined value contains a comma and does not match.
 */
const ZONE = /^[a-z\d][a-z\d.-]{0,252}$/i;

/** A setting of the zone that hides client addresses. */
export type Disguise = "removed" | "pseudo-ipv4";

/** The parts of a request that say who connected. */
export type Connection = Pick<Traits, "client" | "place" | "header">;

export const isOfWorkers = ({ bytes, words }: ClientAddress): boolean =>
  bytes === 8 && words.every((word, at) => word === WORKERS.words[at]);

/** Reads the client into `client`. Returns the setting that hides its address, if there is one. */
export function readCaller(client: ClientAddress, traits: Connection): Disguise | undefined {
  const first = client.read(traits.client).words[0];
  if (traits.client === null) {
    client.alias = traits.place;
    return "removed";
  }
  if (client.bytes === 8 && first === WORKERS.words[0]) {
    const zone = isOfWorkers(client) && traits.header("cf-worker");
    if (zone && ZONE.test(zone)) client.alias = `worker:${zone.toLowerCase()}`;
  } else if (client.bytes === 4 && ((first as number) & 0xf0) === 0xf0) {
    // Addresses from 240.0.0.0 on are not assigned. Here they replace an IPv6 address, which is in another
    // header.
    if (client.read(traits.header("cf-connecting-ipv6") ?? null).bytes !== 8) client.read(traits.client);
    return "pseudo-ipv4";
  }
  return undefined;
}

/** True if the text identifies such a client. */
export const isAlias = (text: string): boolean =>
  text.startsWith("worker:") ? ZONE.test(text.slice("worker:".length)) : /^as\d+@[\d.,-]*$/.test(text);

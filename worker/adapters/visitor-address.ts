import { ClientAddress, IPV6_PREFIX_DEFAULT } from "../../shared/request/address.ts";
import type { Call } from "../operations/call.ts";

/**
 * Returns the visitor's IP address, in Better Auth's spelling. Better Auth does not know `TRUSTED_PROXIES`, so the
 * address that it reports may be a proxy's.
 */
export function findVisitorAddress(reported: string, { requester }: Call): string {
  if (requester?.attributes === undefined) {
    return reported;
  }
  const { attributes } = requester;
  if (attributes.client === null || attributes.client === attributes.header("cf-connecting-ip")) {
    return reported;
  }
  const visitor = new ClientAddress().read(attributes.client);
  const network = visitor.format(IPV6_PREFIX_DEFAULT) as string;
  if (network === new ClientAddress().read(reported).format(IPV6_PREFIX_DEFAULT)) {
    return reported;
  }
  return network.endsWith("/64") ? expandNetwork(network) : network;
}

/** Writes `2001:db8::/64` with eight groups of four digits. */
function expandNetwork(network: string): string {
  const groups = network.replace("::/64", "").split(":");
  return Array.from({ length: 8 }, (_, index) => (groups[index] ?? "").padStart(4, "0")).join(":");
}

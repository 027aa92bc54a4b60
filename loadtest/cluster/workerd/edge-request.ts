/** Adds to a request what Cloudflare's edge would add for a client in the POP's city. */
import { parseForwardableTarget } from "../../../worker/http/request-attributes.ts";
import type { Pop } from "../types.ts";

/** The first autonomous system number that is reserved for private use (RFC 6996). */
const PRIVATE_ASN = 4_200_000_000;

/** Returns `request.cf` for a client in the POP's city. Each city has its own network. */
export const buildCfProperties = ({ name, city }: Pop): Record<string, string | number> => ({
  colo: name,
  asn: PRIVATE_ASN + Number.parseInt(name, 36),
  continent: city.continent,
  country: city.country,
  latitude: String(city.latitude),
  longitude: String(city.longitude),
});

/**
 * Returns the request as Cloudflare's edge would pass it on. A client may set `CF-Connecting-IP`, which defaults to
 * the peer's IP address.
 */
export function toEdgeRequest(pop: Pop, request: Request<unknown, CfProperties>): Request {
  // Such a request cannot be copied, so the Worker gets the original.
  if (parseForwardableTarget(request) === undefined) {
    return request;
  }
  const edgeRequest = new Request(request, {
    cf: { ...request.cf, ...buildCfProperties(pop) } as RequestInitCfProperties,
  });
  if (!edgeRequest.headers.has("cf-connecting-ip")) {
    const peer: unknown = (request.cf as { clientIp?: unknown } | undefined)?.clientIp;
    if (typeof peer === "string") {
      edgeRequest.headers.set("cf-connecting-ip", withoutPort(peer));
    }
  }
  return edgeRequest;
}

/** `127.0.0.1:51554` and `[::1]:51554` without brackets and port. */
const withoutPort = (peer: string): string => peer.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");

/**
 * Returns the client's IPv4 address, or its IPv6 /64 network, because one IPv6 client can use all addresses of that network.
 * If the zone removes IP addresses from requests, it returns the client's ISP. A single shared value would let anyone lock a user out.
 */
export function getNetwork(request: { readonly headers: Headers; readonly cf?: unknown }): string {
  const { asn } = (request.cf ?? {}) as { readonly asn?: number };
  const address = request.headers.get("CF-Connecting-IP") ?? `as${asn}`;
  if (!address.includes(":")) return address;
  const [before = [], after = []] = address.split("::").map((part) => part.split(":"));
  const zeros = Array<string>(Math.max(0, 8 - before.length - after.length)).fill("0");
  return [...before, ...zeros, ...after].slice(0, 4).join(":");
}

/**
 * Tells a browser's CORS preflight from an imitation, which could make a handler do real work.
 *
 * A browser's preflight has no body and no credentials. An unknown header is no proof of an imitation, because a proxy
 * may have added it. It becomes one if an enforced rule of the request counts by that header, or by its value.
 */
import type { RequestAttributes } from "./attributes.ts";

/** The headers that browsers, Cloudflare and standard proxies put on a preflight. */
const KNOWN_HEADER = new RegExp(
  `^(?:${[
    "accept(?:-encoding|-language)?|access-control-request-.+|sec-(?:fetch-.+|ch-.+|gpc)|origin|referer|user-agent",
    "host|connection|content-length|cache-control|pragma|priority|dnt|te",
    // Clients send their credentials for Access and AI Gateway under the same prefix.
    "cf-(?!access-|aig-).+|cdn-loop|true-client-ip",
    "forwarded|via|x-forwarded-(?:for|host|port|proto)|x-real-ip|x-request-id|traceparent|tracestate",
  ].join("|")})$`,
);

/** The standard headers that carry credentials, announce a body, or change the method. */
const ACTUAL_REQUEST_HEADER =
  /^(?:authorization|cookie|transfer-encoding|upgrade|x-http-method)$|(?:api[-_]?key|(?:access|api|auth)-token|method-override)$/;

/** @param name in lower case */
export const isKnownHeader = (name: string): boolean => KNOWN_HEADER.test(name);

export const hasUnknownHeader = ({ headerNames = [] }: RequestAttributes): boolean =>
  !headerNames.every(isKnownHeader);

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** True if a function's key is in the URL, where it may be a credential. */
export function isInUrl(
  key: string,
  { hostname, pathname, queryValues = [] }: Pick<RequestAttributes, "hostname" | "pathname" | "queryValues">,
): boolean {
  const segments = pathname.split("/").map(decodeSegment);
  const wanted = key.toLowerCase();
  return [hostname, ...hostname.split("."), pathname, ...segments, ...queryValues].some(
    (part) => part.toLowerCase() === wanted,
  );
}

/** True if a function's key is the value of a header that no preflight has. */
export function isInUnknownHeader(
  key: string,
  attributes: Pick<RequestAttributes, "hostname" | "client" | "headerNames" | "header">,
): boolean {
  const { hostname, client, headerNames = [] } = attributes;
  // A proxy may repeat these in headers of its own.
  if (key === hostname || key === client) {
    return false;
  }
  return headerNames.some((name) => !isKnownHeader(name) && attributes.header(name) === key);
}

/** A preflight does not use its client's counter, because each cross-origin request would otherwise count twice. */
export const isPreflight = (attributes: RequestAttributes): boolean =>
  attributes.method === "OPTIONS" &&
  attributes.header("access-control-request-method") !== undefined &&
  !attributes.hasCredentials &&
  // Frameworks add an empty stream of unknown length. A client's body is announced by a header.
  !(attributes.bodyLength && Number.isFinite(attributes.bodyLength)) &&
  !Number(attributes.header("content-length")) &&
  !attributes.headerNames?.some((name) => ACTUAL_REQUEST_HEADER.test(name));

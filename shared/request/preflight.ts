/**
 * Tells a browser's CORS preflight from an imitation, which could make a handler do real work.
 *
 * A browser's preflight has no body and no credentials. An unknown header is no proof of an imitation, because a proxy
 * may have added it. It becomes one if a rule or a key function identifies the client by that header.
 */
import type { RequestAttributes } from "./attributes.ts";

/** The headers that browsers, Cloudflare and standard proxies put on a preflight. */
const KNOWN_HEADER = new RegExp(
  `^(?:${[
    "accept(?:-encoding|-language)?|access-control-request-.+|sec-(?:fetch-.+|ch-.+|gpc)|origin|referer|user-agent",
    "host|connection|content-length|cache-control|pragma|priority|dnt|te",
    "cf-(?:connecting-.+|ip.+|pseudo-ipv4|ray|visitor|worker|ew-via)|cdn-loop|true-client-ip",
    "cf-(?:region(?:-code)?|metro-code|postal-code|timezone)",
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

/** A preflight does not use its client's counter, because each cross-origin request would otherwise count twice. */
export const isPreflight = (attributes: RequestAttributes): boolean =>
  attributes.method === "OPTIONS" &&
  attributes.header("access-control-request-method") !== undefined &&
  !attributes.hasCredentials &&
  !attributes.bodyLength &&
  !Number(attributes.header("content-length")) &&
  !attributes.headerNames?.some((name) => ACTUAL_REQUEST_HEADER.test(name));

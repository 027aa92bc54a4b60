/** Reads host and path of a URL without creating a URL object, if both are in normal form. */
import { isDottedIPv4 } from "./address.ts";

export interface HostAndPath {
  /** In the form of `URL.hostname`. */
  readonly hostname: string;
  /** In the form of `URL.pathname`. */
  readonly pathname: string;
}

/** Up to 65535. */
const PORT = "[0-5]?\\d{0,4}|6[0-4]\\d{3}|65[0-4]\\d\\d|655[0-2]\\d|6553[0-5]";
/** A segment that begins with a dot is left to `URL`, which may resolve it. */
const SEGMENT = "/(?!\\.)[\\w.~!$&'()*+,;=:@-]*";
/**
 * Matches the origin and the path's first slash. This and PATH accept only characters that `URL` leaves
 * unchanged.
 */
const START = new RegExp(`^https?://([a-z\\d.-]*)(?::(?:${PORT}))?/`);
/** The number of segments is bounded, because millions of them would overflow the stack. */
const PATH = new RegExp(`(?:${SEGMENT}){1,1024}(?=[?]|$)`, "y");

/**
 * The last origin that passed the checks, and its host. Most Workers serve one origin, so nearly all requests
 * skip those checks.
 */
let cachedOrigin: { readonly start: string; readonly hostname: string } | undefined;

/**
 * Reads `https://host:port/path?query` if `URL` would leave host and path unchanged. Returns `undefined` for
 * all other URLs, valid or not, which need `URL`.
 */
export function parseHostAndPath(url: string): HostAndPath | undefined {
  if (cachedOrigin === undefined || !url.startsWith(cachedOrigin.start)) {
    const [start = "", hostname = ""] = START.exec(url) ?? [];
    if (!isPlainHost(hostname)) {
      return undefined;
    }
    cachedOrigin = { start, hostname };
  }
  const from = cachedOrigin.start.length - 1;
  PATH.lastIndex = from;
  return PATH.test(url)
    ? { hostname: cachedOrigin.hostname, pathname: url.slice(from, PATH.lastIndex) }
    : undefined;
}

/**
 * True if `URL` leaves the name unchanged. `URL` validates `xn--` names, and reads names that end in a number
 * as IP addresses: `0x7f.1` becomes 127.0.0.1.
 */
function isPlainHost(host: string): boolean {
  const code = host.charCodeAt(host.lastIndexOf(".") + 1);
  if (code >= 0x30 && code <= 0x39) {
    return isDottedIPv4(host);
  }
  return host !== "" && !host.includes("xn--") && !host.endsWith(".");
}

/** Returns the path of a URL as it is written. Routers such as Hono resolve neither dot segments nor backslashes. */
export const readRawPath = (url: string): string | undefined => /^[^/]*\/\/[^/?]*(\/[^?]*)/.exec(url)?.[1];

/** Removes the dot after a fully qualified name: `example.com.` */
export const stripTrailingDot = (host: string): string => (host.endsWith(".") ? host.slice(0, -1) : host);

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
/** Host and path, of characters that `URL` leaves unchanged. */
const PLAIN = new RegExp(`^https?://([a-z\\d.-]*)(?::(?:${PORT}))?((?:${SEGMENT})+)(?:[?#]|$)`);

/**
 * Reads `https://host:port/path?query` if `URL` would leave host and path unchanged. Returns `undefined` for
 * all other URLs, valid or not, which need `URL`.
 */
export function hostAndPath(url: string): HostAndPath | undefined {
  const parts = PLAIN.exec(url);
  if (parts === null) return undefined;
  const hostname = parts[1] as string;
  return isPlainHost(hostname) ? { hostname, pathname: parts[2] as string } : undefined;
}

/**
 * True if `URL` leaves the name unchanged. `URL` validates `xn--` names, and reads names that end in a number
 * as addresses: `0x7f.1` becomes 127.0.0.1.
 */
function isPlainHost(host: string): boolean {
  const last = host.charCodeAt(host.lastIndexOf(".") + 1);
  if (last >= 0x30 && last <= 0x39) return isDottedIPv4(host);
  return host !== "" && !host.includes("xn--") && !host.endsWith(".");
}

/** Removes the dot after a fully qualified name: `example.com.` */
export const withoutDot = (host: string): string => (host.endsWith(".") ? host.slice(0, -1) : host);

/** Recognizes IP addresses as operators type them, or paste them from logs and block lists. */
import { ClientAddress } from "./address.ts";

/** One address, perhaps with a label or a scheme before it, and a port or a prefix length after it. */
const WRAPPED =
  /^(?:ip[:=] ?|https?:\/\/)?(?:\[([\da-f:.]+)\](?::\d+)?|([\d.]+):\d+|([\da-f:.]+))(?:\/(\d*))?$/i;

/**
 * Returns the address in a text such as `203.0.113.9:443` or `203.0.113.9/32`. Returns `undefined` unless the
 * text stands for exactly one client.
 * @param ipv6Prefix the number of bits of an IPv6 address that identify a client
 * @param ipv4Prefix the same for an IPv4 address
 */
export function unwrapAddress(text: string, ipv6Prefix: number, ipv4Prefix = 32): string | undefined {
  const [, bracketed, beforePort, bare = "", length] = WRAPPED.exec(text) ?? [];
  const address = bracketed ?? beforePort ?? bare;
  const { bytes } = new ClientAddress().read(address);
  const fullLength = address.includes(":") ? 128 : 32;
  const bits = Number(length || fullLength);
  return bytes > 0 && bits <= fullLength && bits >= (bytes === 8 ? ipv6Prefix : fullLength - 32 + ipv4Prefix)
    ? address
    : undefined;
}

/** Invisible characters, and the brackets of `[2001:db8::1]` and `203.0.113[.]9`. A JSON list keeps its bracket. */
const IGNORED = /[\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\]]|\[(?!")/g;

/**
 * Has three parts: what may precede an address in a list, an address with any digits or wildcards, and a
 * range, a mask or a comment. An application's own keys, such as `203.0.113.9:login`, do not match.
 */
const ADDRESS_LIKE =
  /^(?:[\s"'<(-]|ip[:=]|https?:\/\/|deny (?:from )?|::ffff:)*(?:\d+\.\d+\.(?:[\d*x]+\.[\d*x]*|\*)|[23][\da-f]{3}:[\da-f]*:[\da-f:*x]*)[\d.:/*]*(?:-(?:[\d.:/]+|[\da-f]+:[\da-f.:/]+))?(?:$|[\s#;,"'>)\u2013]|\/\/)/i;

/** Bounds the time that the expression takes for a key that a client has chosen. */
const EXAMINED_LENGTH = 128;

/** True if a text is meant as an IP address or a range, even if it is malformed or has other text around it. */
export const resemblesAddress = (text: string): boolean =>
  ADDRESS_LIKE.test(text.slice(0, EXAMINED_LENGTH).normalize("NFKC").replace(IGNORED, ""));

/** Returns advice to append to the error about such a text. Returns an empty string if there is none. */
export function suggestAddressFix(text: string): string {
  if (!resemblesAddress(text)) {
    return "";
  }
  const value = text.replace(/^ip=/, "");
  const octets = /^((?:\d+\.){2,3})[*x.]+$/i.exec(value)?.[1]?.split(".").slice(0, -1);
  const network = octets && `${[...octets, 0, 0].slice(0, 4).join(".")}/${8 * octets.length}`;
  if (network !== undefined || /^[\da-f.:]+(?:\*| ?- ?\d|\/)/i.test(value)) {
    return `. Only a ban can apply to a network, and it needs the form ${network ?? "192.0.2.0/24"}`;
  }
  return /^[\w.:]+$/.test(value) ? "" : ". Remove any comment, quotation mark or blank around the IP address";
}

/** Implements `KEY_DISPLAY`, which controls how much of a key operators can see. */
import { escapeUnsafe } from "../quote.ts";
import { findPartTraits } from "../request/key-part-kinds.ts";

/** The longest readable key. A client may send a cookie of 100 KB. */
export const LABEL_MAX = 128;

export const KEY_DISPLAYS = ["hash", "masked", "plain"] as const;
export type KeyDisplay = (typeof KEY_DISPLAYS)[number];

/** Parses the variable. An unknown value selects the most private display. */
export const parseKeyDisplay = (value: string | undefined): KeyDisplay =>
  KEY_DISPLAYS.find((known) => known === value) ?? "hash";

const IPV4 = /\d\.\d{1,3}\.\d{1,3}\.\d/;
/** Eight groups, or fewer around `::`. A name such as `org::42` does not match, because `org` is no group. */
const IPV6 = /(?:[\da-f]{1,4}:){7}|(?<![\da-z])(?:[\da-f]{1,4}:|:):(?![\da-f]{0,4}[g-z])/i;

/** True if a key from the application's code seems to have an IP address in it, as in `ann:203.0.113.9`. */
export const containsIpAddress = (text: string): boolean => IPV4.test(text) || IPV6.test(text);

/**
 * Formats a key for display on a page. Invisible characters and those that change the text direction are
 * escaped, so that different keys never look the same. Spaces are escaped where a browser would drop them.
 */
export const formatKey = (text: string): string =>
  escapeUnsafe(text.replaceAll("\\", "\\\\")).replace(/^ | (?= |$)/g, "\\u0020");

/**
 * Masks a key: `ip=203.0.113.9` becomes `ip=203.0.113.*`, and `ip=2001:db8:1:2::/64` becomes `ip=2001:db8:*`.
 * A public part, such as a path or a country, is unchanged. Any other value keeps its first two characters, as in
 * `header:x-api-key=se*`, even if its kind is unknown. A value of one or two characters keeps none.
 */
export const maskKey = (text: string): string => text.split("&").map(maskPart).join("&");

function maskPart(text: string): string {
  const v4 = /^(ip=\d+\.\d+\.\d+)\.\d+(\/\d+)?$/.exec(text);
  if (v4 !== null) {
    return `${v4[1]}.*${v4[2] ?? ""}`;
  }
  const v6 = /^(ip=[0-9a-f]*:[0-9a-f]*):/.exec(text);
  if (v6 !== null) {
    return `${v6[1]}:*`;
  }
  const [, part, start = ""] = /^([^=]*)=(..(?=.))?./su.exec(text) ?? [];
  // An `ip` that gets here is no IP address, as in `ip=unknown`.
  return part === undefined || part === "ip" || findPartTraits(part)?.isPublic ? text : `${part}=${start}*`;
}

/** Recognizes a key that names a network, such as `198.51.100.0/24`. */
import { formatIPv6 } from "../../request/address.ts";
import { buildMask, parseIpRange } from "./ip-ranges.ts";

/** An IP range. An IPv4 address has one 32-bit word, and an IPv6 address has four. */
export interface Prefix {
  readonly words: readonly number[];
  readonly bits: number;
}

export interface Network extends Prefix {
  /** The canonical form, without the bits after the prefix. */
  readonly text: string;
  /** True if it is wider than /16, or /32 for IPv6. That is more than most providers have, and probably a typo. */
  readonly isWide: boolean;
}

/** Parses a CIDR range, with or without `ip=`. Returns `undefined` for any other key. */
export function parseNetwork(key: string): Network | undefined {
  const range = key.includes("/") ? parseIpRange(key.replace(/^ip=/, "")) : undefined;
  if (range === undefined) {
    return undefined;
  }
  const isIPv4 = range.first[0] === 4;
  const words = range.first.slice(isIPv4 ? 4 : 1);
  const bits = Number(key.split("/")[1]) - (isIPv4 && key.includes(":") ? 96 : 0);
  // Some scripts append /32 to every address. For IPv6, that would ban the client's whole provider.
  if (
    !isIPv4 &&
    bits === 32 &&
    parseIpRange(key.replace(/^ip=|\/32$/g, ""))
      ?.first.slice(2)
      .some(Boolean)
  ) {
    return undefined;
  }
  return { words, bits, text: formatPrefix({ words, bits }), isWide: bits < (isIPv4 ? 16 : 32) };
}

export function formatPrefix({ words, bits }: Prefix): string {
  const address =
    words.length === 1
      ? [24, 16, 8, 0].map((shift) => ((words[0] as number) >>> shift) & 0xff).join(".")
      : formatIPv6(words.map((word) => (word << 16) | (word >>> 16)));
  return `${address}/${bits}`;
}

/** True if a rule counts all IP addresses of a range as one client. */
export const isWithinClient = (
  { words, bits }: Prefix,
  rule: { readonly ipv4Prefix?: number | undefined; readonly ipv6Prefix: number },
): boolean => bits >= (words.length === 1 ? (rule.ipv4Prefix ?? 32) : rule.ipv6Prefix);

export const containsPrefix = (outer: Prefix, { words, bits }: Prefix): boolean =>
  outer.words.length === words.length &&
  outer.bits <= bits &&
  outer.words.every((word, at) => ((word ^ (words[at] as number)) & buildMask(outer.bits - 32 * at)) === 0);

export const describeWideNetwork = ({ text }: Network): string =>
  `${text} is wider than /${text.includes(":") ? 32 : 16}, and may contain many legitimate clients`;

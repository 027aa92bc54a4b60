/** Recognizes a key that names a network, such as `198.51.100.0/24`. */
import { formatIPv6 } from "../request/address.ts";
import { parseIpRange } from "./ip-ranges.ts";

export interface Network {
  /** The canonical form, without the bits after the prefix. */
  readonly text: string;
  /** True if it is wider than /16, or /32 for IPv6. That is more than most providers have, and probably a typo. */
  readonly isWide: boolean;
}

/**
 * Parses a CIDR range, with or without `ip=`. Returns `undefined` for any other key.
 * @param rule a range within one client of this rule is not a network
 */
export function parseNetwork(
  key: string,
  rule?: { readonly ipv4Prefix?: number | undefined; readonly ipv6Prefix: number },
): Network | undefined {
  const range = key.includes("/") ? parseIpRange(key.replace(/^ip=/, "")) : undefined;
  if (range === undefined) return undefined;
  const [family, ...words] = range.first;
  const isIPv4 = family === 4;
  const bits = Number(key.split("/")[1]) - (isIPv4 && key.includes(":") ? 96 : 0);
  if (bits >= (isIPv4 ? (rule?.ipv4Prefix ?? 32) : (rule?.ipv6Prefix ?? 128))) return undefined;
  // Some scripts append /32 to every address. For IPv6, that would ban the client's whole provider.
  if (
    bits === 32 &&
    parseIpRange(key.replace(/^ip=|\/32$/g, ""))
      ?.first.slice(2)
      .some(Boolean)
  )
    return undefined;
  const address = isIPv4
    ? [24, 16, 8, 0].map((shift) => ((words[3] as number) >>> shift) & 0xff).join(".")
    : formatIPv6(words.map((word) => (word << 16) | (word >>> 16)));
  return { text: `${address}/${bits}`, isWide: bits < (isIPv4 ? 16 : 32) };
}

export const describeWideNetwork = ({ text }: Network): string =>
  `${text} is wider than /${text.includes(":") ? 32 : 16}, and may contain many legitimate clients`;

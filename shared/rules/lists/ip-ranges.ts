/**
 * Sorted lists of IP ranges, with binary search. An IP address is stored as its family and 128 bits. IPv4
 * addresses are stored as `::ffff:a.b.c.d`, so that one sort order covers both families. Overlapping ranges
 * are merged.
 *
 * The family is needed because `::/0` and `::/8` would otherwise contain every IPv4 client. `::/8` is common
 * in bogon lists.
 */
import type { ClientAddress } from "../../request/address.ts";
import { isDottedIPv4, readDottedIPv6 } from "../../request/address.ts";
import { isIPv4Mapped } from "../../request/ipv6.ts";

/** An IP address takes five 32-bit words: the family, then the 128 bits, most significant word first. */
const WORDS = 5;
const IPV4 = 4;
const IPV6 = 6;
/** The length of the prefix in `::ffff:a.b.c.d`. */
const MAPPED_BITS = 96;

/** The first and last address, as five words each. */
export interface IpRange {
  readonly first: readonly number[];
  readonly last: readonly number[];
}

/**
 * Parses `192.0.2.7`, `192.0.2.0/24`, `2001:db8::1` or `2001:db8::/32`, and ignores the bits after the
 * prefix. Returns `undefined` for anything else, including octal and short forms of IPv4, which programs
 * interpret in different ways.
 */
export function parseIpRange(entry: string): IpRange | undefined {
  const slash = entry.indexOf("/");
  const text = slash < 0 ? entry : entry.slice(0, slash);
  const isIPv4 = isDottedIPv4(text);
  const groups = new Uint16Array(8);
  if (!readDottedIPv6(isIPv4 ? `::ffff:${text}` : text, groups)) {
    return undefined;
  }
  const bits = isIPv4 ? 32 : 128;
  const prefix = slash < 0 ? bits : parsePrefixLength(entry.slice(slash + 1), bits);
  if (prefix === undefined) {
    return undefined;
  }
  const words = toWords(groups);
  const prefixBits = 128 - bits + prefix;
  const family = isIPv4Mapped(groups) && prefixBits >= MAPPED_BITS ? IPV4 : IPV6;
  const masks = words.map((_, index) => buildMask(prefixBits - 32 * index));
  return {
    first: [family, ...words.map((word, index) => (word & (masks[index] ?? 0)) >>> 0)],
    last: [family, ...words.map((word, index) => (word | ~(masks[index] ?? 0)) >>> 0)],
  };
}

const parsePrefixLength = (text: string, bits: number): number | undefined =>
  /^(0|[1-9]\d{0,2})$/.test(text) && Number(text) <= bits ? Number(text) : undefined;

const toWords = (groups: ArrayLike<number>): number[] =>
  Array.from(
    { length: 4 },
    (_, index) => (((groups[2 * index] ?? 0) << 16) | (groups[2 * index + 1] ?? 0)) >>> 0,
  );

/** Returns a 32-bit mask whose upper `bits` bits are set. */
export const buildMask = (bits: number): number => (bits <= 0 ? 0 : bits >= 32 ? -1 : -1 << (32 - bits));

function compare(a: ArrayLike<number>, aOffset: number, b: ArrayLike<number>, bOffset: number): number {
  for (let word = 0; word < WORDS; word++) {
    const difference = (a[aOffset + word] ?? 0) - (b[bOffset + word] ?? 0);
    if (difference !== 0) {
      return difference;
    }
  }
  return 0;
}

export class IpRanges {
  /** The first and last addresses of the ranges, in order and without overlaps. */
  readonly #first: Uint32Array;
  readonly #last: Uint32Array;
  readonly #needle = new Uint32Array(WORDS);
  /** A view of `#needle`, the address being looked up, without the family. */
  readonly #address = this.#needle.subarray(1);

  constructor(ranges: readonly IpRange[]) {
    const merged = merge(ranges);
    this.#first = Uint32Array.from(merged.flatMap(({ first }) => first));
    this.#last = Uint32Array.from(merged.flatMap(({ last }) => last));
  }

  get isEmpty(): boolean {
    return this.#first.length === 0;
  }

  /**
   * True if one of the ranges contains the client's IP address. A client without an IP address is in no
   * range. A NAT64 client is also in the ranges of its IPv4 address.
   */
  has(client: ClientAddress): boolean {
    const ipv4 = client.unwrapNat64();
    if (ipv4 !== undefined && this.has(ipv4)) {
      return true;
    }
    if (!client.writeInto(this.#address)) {
      return false;
    }
    this.#needle[0] = client.bytes === 4 ? IPV4 : IPV6;
    const offset = this.#findLastStart(this.#needle);
    return offset >= 0 && compare(this.#needle, 0, this.#last, offset) <= 0;
  }

  /** Returns whether one of the ranges contains an IP address or a network, or whether they cover a part of it. */
  findOverlap(entry: string): "whole" | "part" | undefined {
    const range = parseIpRange(entry);
    const offset = range === undefined ? -1 : this.#findLastStart(range.last);
    if (range === undefined || offset < 0 || compare(range.first, 0, this.#last, offset) > 0) {
      return undefined;
    }

    const isContained =
      compare(range.first, 0, this.#first, offset) >= 0 && compare(range.last, 0, this.#last, offset) <= 0;
    return isContained ? "whole" : "part";
  }

  /** Returns the offset of the last range that starts at or before an address. It is negative if there is none. */
  #findLastStart(address: ArrayLike<number>): number {
    let low = 0;
    let high = this.#first.length / WORDS;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare(this.#first, middle * WORDS, address, 0) <= 0) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return (low - 1) * WORDS;
  }
}

const rangesByList = new WeakMap<readonly string[], IpRanges>();

/** Returns the IP ranges in a list. Each list is compiled once. */
export function getIpRanges(entries: readonly string[]): IpRanges {
  const ranges =
    rangesByList.get(entries) ?? new IpRanges(entries.flatMap((entry) => parseIpRange(entry) ?? []));
  rangesByList.set(entries, ranges);
  return ranges;
}

/** Sorts the ranges and joins those that overlap. */
function merge(ranges: readonly IpRange[]): readonly IpRange[] {
  const merged: IpRange[] = [];
  for (const range of ranges.slice().sort((a, b) => compare(a.first, 0, b.first, 0))) {
    const previous = merged.at(-1);
    if (previous === undefined || compare(range.first, 0, previous.last, 0) > 0) {
      merged.push(range);
    } else if (compare(range.last, 0, previous.last, 0) > 0) {
      merged[merged.length - 1] = { first: previous.first, last: range.last };
    }
  }
  return merged;
}

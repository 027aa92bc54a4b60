/**
 * Normalizes client IP addresses. Two spellings of an address must not give a client two quotas. Two clients
 * must not share one quota, or one could block the other. An IPv4-mapped IPv6 address counts as its IPv4
 * address. IPv6 addresses count by their /64 network, because a customer usually gets a whole /64 and can use
 * every address in it. A NAT64 network is the exception, because each of its addresses is another IPv4 client.
 */
import type { Message } from "../keys/hash.ts";
import type { KeyMessage } from "../keys/key.ts";
import { isIPv4Mapped, readIPv6 } from "./ipv6.ts";

/** The prefix of a readable key that is an IP address. */
export const IP_PREFIX = "ip=";
/** The usual prefix length for a home or a server. */
export const IPV6_PREFIX_DEFAULT = 64;

/** The longest possible header: 45 characters of IPv6 with a dotted tail, a zone ID and some whitespace. */
const ADDRESS_TEXT_MAX = 128;
const DOT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;
/** `64:ff9b`, as the first word of an address. */
const NAT64_WORD = 0xff9b_0064 | 0;

/** Scratch buffer for the groups of the IPv6 address that is being parsed. */
const groups = new Uint16Array(8);
/** The result of `parseIPv4`, with the first octet in the lowest byte. */
let parsedIPv4 = 0;

/**
 * Parses four decimal numbers below 256 without leading zeros into `parsedIPv4`. Returns false for anything
 * else.
 */
function parseIPv4(text: string, start: number): boolean {
  let address = 0;
  let shift = 0;
  let digits = 0;
  let octet = 0;
  for (let at = start; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === DOT) {
      if (!isOctet(octet, digits) || shift === 24) {
        return false;
      }
      address |= octet << shift;
      shift += 8;
      digits = 0;
      octet = 0;
    } else {
      if (code < ZERO || code > NINE || digits === 3) {
        return false;
      }
      octet = octet * 10 + code - ZERO;
      digits++;
    }
  }
  if (!isOctet(octet, digits) || shift !== 24) {
    return false;
  }
  parsedIPv4 = address | (octet << 24);
  return true;
}

/** True for an IPv4 address in its usual form. */
export const isDottedIPv4 = (text: string): boolean => parseIPv4(text, 0);

/**
 * Reads an IPv6 address in any form, without a zone id, into `into`. A dotted tail has to be a normal IPv4
 * address. ipaddr.js is not used because it reads `::ffff:0177.0.0.1` as octal, and `::1.2.3.4` as a
 * different address than `::102:304`.
 */
export function readDottedIPv6(text: string, into: Uint16Array): boolean {
  if (!text.includes(".")) {
    return readIPv6(text, into);
  }
  const tail = text.lastIndexOf(":") + 1;
  if (tail === 0 || !parseIPv4(text, tail)) {
    return false;
  }
  const hex = (half: number): string => swapBytes(half).toString(16);
  return readIPv6(`${text.slice(0, tail)}${hex(parsedIPv4 & 0xffff)}:${hex(parsedIPv4 >>> 16)}`, into);
}

/** Swaps the two bytes of a group. */
const swapBytes = (group: number): number => ((group & 0xff) << 8) | (group >>> 8);

/** Converts a word of two IPv6 groups to the byte order of an IPv4 address. */
const swapGroupBytes = (word: number): number => swapBytes(word & 0xffff) | (swapBytes(word >>> 16) << 16);

/** True for a number below 256 without leading zeros. `digits` is at most 3. */
const isOctet = (value: number, digits: number): boolean =>
  digits === 1 || (digits === 2 && value >= 10) || (digits === 3 && value >= 100 && value < 256);

/**
 * A client's IP address, as the few bytes that identify the client. It reads the header's characters
 * directly, so parsing an address in its usual form causes no allocation.
 */
export class ClientAddress implements Message {
  readonly words: Int32Array<ArrayBuffer> = new Int32Array(4);
  /**
   * 4 for IPv4, 8 for the first half of an IPv6 address, 0 for none. The length is part of the hash, so these
   * never collide.
   */
  bytes: 0 | 4 | 8 = 0;
  /** Identifies the client instead of the IP address, if several clients share that address. */
  alias: string | undefined;

  /**
   * Parses a `CF-Connecting-IP` header. A missing header, a list, a port, brackets, and IPv4 in octal, hex or
   * short form give no address, because programs interpret them differently. Never throws.
   */
  read(header: string | null): this {
    this.alias = undefined;
    if (header !== null && header.length <= ADDRESS_TEXT_MAX) {
      if (parseIPv4(header, 0)) {
        return this.#set4(parsedIPv4);
      }
      if (readIPv6(header, groups) && !isIPv4Mapped(groups)) {
        return this.#set6(groups);
      }
      if (this.#readUnusualForm(header.trim())) {
        return this;
      }
    }
    this.bytes = 0;
    return this;
  }

  /**
   * Returns the client's key.
   * @param prefix the number of bits of an IPv6 address that identify a client, from 32 to 128
   * @param ipv4Prefix the same for an IPv4 address
   */
  toKey(prefix: number, ipv4Prefix = 32): KeyMessage {
    if (this.alias !== undefined) {
      return this.alias;
    }
    if (this.bytes === 4) {
      return ipv4Prefix === 32 ? this : new ClientAddress().#set4(this.#maskIPv4(ipv4Prefix));
    }
    if (this.#isNat64(prefix)) {
      return (this.unwrapNat64() ?? this).toKey(128, ipv4Prefix);
    }
    return prefix === 64 || this.bytes !== 8 ? this : this.#applyMask(prefix);
  }

  /**
   * True for a client in `64:ff9b::/96` (RFC 6052) or `64:ff9b:1::/48` (RFC 8215) that the prefix would merge with
   * unrelated ones. The network's own address is no client, so `64:ff9b::/64` still names what 0.3.0 has stored.
   */
  #isNat64(prefix: number): boolean {
    const { words } = this;
    return words[0] === NAT64_WORD && this.bytes === 8 && prefix <= 96 && (words[2] !== 0 || words[3] !== 0);
  }

  /** Returns the IPv4 address in `64:ff9b::a.b.c.d`. In other NAT64 networks, its position is unknown. */
  unwrapNat64(): ClientAddress | undefined {
    const { words } = this;
    if (!this.#isNat64(96) || words[1] !== 0 || words[2] !== 0) {
      return undefined;
    }
    return new ClientAddress().#set4(swapGroupBytes(words[3] as number));
  }

  #maskIPv4(prefix: number): number {
    return (this.words[0] as number) & swapGroupBytes(getWordMask(prefix));
  }

  #applyMask(prefix: number): Message {
    const words = this.words.map((word, at) => word & getWordMask(prefix - 32 * at));
    return { words, bytes: prefix <= 64 ? 8 : 16 };
  }

  /** `203.0.113.9`, `203.0.113.0/24` or `2001:db8:1:2::/64` (RFC 5952); `undefined` without an address. */
  format(prefix: number, ipv4Prefix = 32): string | undefined {
    if (this.alias !== undefined) {
      return this.alias;
    }
    if (this.#isNat64(prefix)) {
      return (this.unwrapNat64() ?? this).format(128, ipv4Prefix);
    }
    const low = this.bytes === 4 ? this.#maskIPv4(ipv4Prefix) : (this.words[0] as number);
    switch (this.bytes) {
      case 4:
        return `${low & 0xff}.${(low >>> 8) & 0xff}.${(low >>> 16) & 0xff}.${low >>> 24}${ipv4Prefix === 32 ? "" : `/${ipv4Prefix}`}`;
      case 8: {
        const words = prefix === 64 ? [low, this.words[1] as number, 0, 0] : this.#applyMask(prefix).words;
        return `${formatIPv6(words)}${prefix === 128 ? "" : `/${prefix}`}`;
      }
      default:
        return undefined;
    }
  }

  /**
   * Writes the address as 128 bits, the highest word first and IPv4 as `::ffff:a.b.c.d`. Returns false
   * without an address.
   */
  writeInto(out: Uint32Array): boolean {
    const { words } = this;
    if (this.bytes === 0) {
      return false;
    }
    if (this.bytes === 4) {
      const address = words[0] as number;
      out.fill(0);
      out[2] = 0xffff;
      out[3] = (address << 24) | ((address & 0xff00) << 8) | ((address >>> 8) & 0xff00) | (address >>> 24);
      return true;
    }
    for (let at = 0; at < 4; at++) {
      const word = words[at] as number;
      out[at] = (word << 16) | (word >>> 16);
    }
    return true;
  }

  #set4(address: number): this {
    this.words[0] = address;
    this.bytes = 4;
    return this;
  }

  #set6(parts: ArrayLike<number>): this {
    for (let at = 0; at < 4; at++) {
      this.words[at] = (parts[2 * at] as number) | ((parts[2 * at + 1] as number) << 16);
    }
    this.bytes = 8;
    return this;
  }

  /** Reads forms that the platform itself does not use. */
  #readUnusualForm(text: string): boolean {
    if (!text.includes(":")) {
      if (!parseIPv4(text, 0)) {
        return false;
      }
      this.#set4(parsedIPv4);
      return true;
    }
    // The zone id names a network interface of the sending host and does not identify the client.
    const zone = text.indexOf("%");
    return this.#readUnusualIPv6(zone === -1 ? text : text.slice(0, zone));
  }

  #readUnusualIPv6(text: string): boolean {
    if (!readDottedIPv6(text, groups)) {
      return false;
    }
    if (!isIPv4Mapped(groups)) {
      this.#set6(groups);
    } else {
      this.#set4(swapBytes(groups[6] as number) | (swapBytes(groups[7] as number) << 16));
    }
    return true;
  }
}

/**
 * Writes an address in the form of RFC 5952, which shortens the first of the longest runs of zeros. The lower
 * half of each word holds the earlier group.
 */
export function formatIPv6(words: ArrayLike<number>): string {
  const groups: string[] = [];
  let zeros = 0;
  let end = 0;
  let longest = 1;
  for (let at = 0; at < 8; at += 1) {
    const group = ((words[at >> 1] as number) >>> (16 * (at & 1))) & 0xffff;
    groups.push(group.toString(16));
    zeros = group === 0 ? zeros + 1 : 0;
    if (zeros <= longest) {
      continue;
    }
    longest = zeros;
    end = at + 1;
  }
  if (end === 0) {
    return groups.join(":");
  }
  return `${groups.slice(0, end - longest).join(":")}::${groups.slice(end).join(":")}`;
}

/**
 * A mask for the first `bits` of the address that lie in this word. The lower half of a word holds the
 * earlier group.
 */
function getWordMask(bits: number): number {
  if (bits >= 32) {
    return -1;
  }
  if (bits <= 0) {
    return 0;
  }
  const first = bits >= 16 ? 0xffff : (0xffff << (16 - bits)) & 0xffff;
  const second = bits <= 16 ? 0 : (0xffff << (32 - bits)) & 0xffff;
  return first | (second << 16);
}

/**
 * Returns the canonical form of the IP address in a `CF-Connecting-IP` header, or `undefined` if there is
 * none.
 */
export const normalizeIpAddress = (header: string | null): string | undefined =>
  new ClientAddress().read(header).format(64);

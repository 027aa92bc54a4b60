import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { ClientAddress } from "../../../../../shared/request/address.ts";
import { IpRanges, parseIpRange } from "../../../../../shared/rules/lists/ip-ranges.ts";
import { cases } from "../../../../length.ts";

/** Returns true if one of the ranges contains the IP address. */
function contains(texts: readonly string[], address: string | null): boolean {
  const ranges = texts.map((text) => {
    const range = parseIpRange(text);
    if (range === undefined) {
      throw new Error(text);
    }
    return range;
  });
  return new IpRanges(ranges).has(new ClientAddress().read(address));
}

describe("an IP range", () => {
  test.each([
    ["192.0.2.7", "192.0.2.7", true],
    ["192.0.2.7", "192.0.2.8", false],
    ["192.0.2.7/31", "192.0.2.6", true],
    // Host bits that are set do not matter.
    ["192.0.2.77/24", "192.0.2.255", true],
    ["192.0.2.77/24", "192.0.3.0", false],
    ["0.0.0.0/0", "255.255.255.255", true],
    // IPv4 and IPv6 ranges are separate, even if an IPv6 range from a bogon list includes the IPv4-mapped block.
    ["0.0.0.0/0", "::1", false],
    ["::/0", "2001:db8::1", true],
    ["::/0", "192.0.2.7", false],
    ["::/0", "::ffff:203.0.113.9", false],
    ["::/8", "203.0.113.9", false],
    ["::ffff:0:0/95", "203.0.113.9", false],
    ["::ffff:0:0/96", "203.0.113.9", true],
    ["::ffff:192.0.2.0/120", "192.0.2.9", true],
    ["::ffff:192.0.2.0/120", "192.0.3.9", false],
    ["192.0.2.0/24", "::ffff:192.0.2.9", true],
    // The deprecated IPv4-compatible form is treated as IPv6, in either notation.
    ["192.0.2.0/24", "::192.0.2.9", false],
    ["::192.0.2.0/120", "::c000:209", true],
    ["::c000:200/120", "::192.0.2.9", true],
    ["::192.0.2.0/120", "192.0.2.9", false],
    ["2001:db8:ffff::/33", "2001:db8:8000::", true],
    ["2001:db8:ffff::/33", "2001:db8:7fff:ffff::", false],
    ["ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", true],
  ])("%s contains %s: %s", (range, address, expected) => {
    expect(contains([range], address)).toBe(expected);
  });

  test.each([
    ...["", "/24", "192.0.2.0/", "192.0.2.0/33", "192.0.2.0/08", "192.0.2.0/8/8", "192.0.2.0 /8"],
    ...["192.0.2.0/255.255.255.0", "192.0.2", "0300.0.2.1", "127.1", " 192.0.2.1", "192.0.2.1\n"],
    ...["2001:db8::/129", "[2001:db8::1]", "fe80::1%eth0/64", "::ffff:0300.0.2.1", "example.com", "*"],
  ])("cannot be parsed from %j", (text) => {
    expect(parseIpRange(text)).toBeUndefined();
  });

  test("never contains a client without a valid IP address, even with the prefix /0", () => {
    expect(contains(["::/0", "0.0.0.0/0"], null)).toBe(false);
    expect(contains(["::/0", "0.0.0.0/0"], "nonsense")).toBe(false);
    expect(contains([], "192.0.2.1")).toBe(false);
  });
});

describe("a set of IP ranges", () => {
  const formatIPv4 = (value: number): string =>
    [24, 16, 8, 0].map((shift) => (value >>> shift) & 255).join(".");
  const formatIPv6 = (value: bigint): string =>
    Array.from({ length: 8 }, (_, at) => ((value >> BigInt(112 - 16 * at)) & 0xffffn).toString(16)).join(":");

  /** A small address space with short and long prefixes makes ranges contain, overlap and touch each other. */
  const v4 = fc.record({ value: fc.integer({ min: 0x0a000000, max: 0x0a0003ff }), prefix: fc.nat(32) });
  const v6 = fc.record({
    value: fc.bigInt({ min: (0x20010db8n << 96n) - 300n, max: (0x20010db8n << 96n) + 300n }),
    prefix: fc.integer({ min: 100, max: 128 }),
  });
  const arrays = <T>(arbitrary: fc.Arbitrary<T>) => fc.array(arbitrary, { maxLength: 30 });

  test("contains an IP address if and only if one of its ranges does", async () => {
    await fc.assert(
      fc.property(arrays(v4), arrays(v6), arrays(v4), arrays(v6), (ranges4, ranges6, queries4, queries6) => {
        const texts = [
          ...ranges4
            .filter(({ prefix }) => prefix > 20)
            .map(({ value, prefix }) => `${formatIPv4(value)}/${prefix}`),
          ...ranges6.map(({ value, prefix }) => `${formatIPv6(value)}/${prefix}`),
        ];
        const containsIPv4 = (value: number) =>
          ranges4.some(
            (range) =>
              range.prefix > 20 && range.value >>> (32 - range.prefix) === value >>> (32 - range.prefix),
          );
        const containsIPv6 = (value: bigint) =>
          ranges6.some(
            (range) => range.value >> BigInt(128 - range.prefix) === value >> BigInt(128 - range.prefix),
          );
        for (const { value } of queries4) {
          expect(contains(texts, formatIPv4(value))).toBe(containsIPv4(value));
        }
        for (const { value } of queries6) {
          expect(contains(texts, formatIPv6(value))).toBe(containsIPv6(value));
        }
      }),
      { numRuns: cases(1_000) },
    );
  });

  test("handles 2,000 adjacent and separate ranges in reverse order", () => {
    const single = Array.from({ length: 1_000 }, (_, at) => formatIPv4(0x0a000000 + 2 * at));
    const pairs = Array.from({ length: 1_000 }, (_, at) => `${formatIPv4(0x0b000000 + 2 * at)}/31`);
    const ranges = new IpRanges([...pairs, ...single].reverse().flatMap((text) => parseIpRange(text) ?? []));
    const client = new ClientAddress();
    for (let at = 0; at < 2_000; at++) {
      expect(ranges.has(client.read(formatIPv4(0x0a000000 + at)))).toBe(at % 2 === 0);
      expect(ranges.has(client.read(formatIPv4(0x0b000000 + at)))).toBe(true);
    }
    expect(ranges.has(client.read(formatIPv4(0x0b000000 + 2_000)))).toBe(false);
    expect(ranges.has(client.read("10.255.255.255"))).toBe(false);
  });
});

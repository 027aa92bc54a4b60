/** IP addresses are parsed as Node.js and ipaddr.js parse them, and are normalized to one spelling. */
import { isIPv4, isIPv6 } from "node:net";
import * as fc from "fast-check";
import ipaddr from "ipaddr.js";
import { describe, expect, test } from "vitest";
import { ClientAddress, normalizeIpAddress } from "../../../../shared/request/address.ts";
import { isIPv4Mapped, readIPv6 } from "../../../../shared/request/ipv6.ts";
import { cases } from "../../../length.ts";
import { codePoint } from "../../support/code-point.ts";

test.each([
  ["203.0.113.9", "203.0.113.9"],
  ["  203.0.113.9\t", "203.0.113.9"],
  ["::FFFF:203.0.113.9", "203.0.113.9"],
  ["0:0:0:0:0:ffff:cb00:7109", "203.0.113.9"],
  ["::ffff:203.0.113.9%eth0", "203.0.113.9"],
  ["2001:0DB8:0001:0002::", "2001:db8:1:2::/64"],
  ["2001:db8::1.2.3.4", "2001:db8::/64"],
  ["::192.0.2.9", "::/64"],
  ["fe80::1%25eth0", "fe80::/64"],
  [" 2001:db8::1 ", "2001:db8::/64"],
])("the IP address %j is normalized to %j", (header, expected) => {
  expect(normalizeIpAddress(header)).toBe(expected);
});

test.each([
  ...[null, "", "unknown", "203.0.113.9:443", "[2001:db8::1]", "203.0.113.9, 198.51.100.7"],
  ...["0177.0.0.1", "0x7f.0.0.1", "127.1", "1.2.3.256", "01.2.3.4", "2130706433", "٢٠٣.0.113.9"],
  ...["::ffff:0177.0.0.1", "::1.2.3.4:80", "%eth0", "203.0.113.9%eth0"],
  ...["1".repeat(10_000), `${"0".repeat(200)}::1`, `fe80::1%${"x".repeat(200)}`],
])("%j is not a valid IP address", (header) => {
  expect(normalizeIpAddress(header)).toBeUndefined();
});

test("normalizeIpAddress never throws, and accepts only what Node.js considers an IP address", async () => {
  const text = fc.oneof(
    fc.ipV4(),
    fc.string({ unit: codePoint }),
    fc.string({ unit: fc.constantFrom(..."0123456789abcfx:.%[]/ ") }),
    fc.ipV6().map((address) => address.slice(1)),
  );
  await fc.assert(
    fc.property(text, (header) => {
      const address = normalizeIpAddress(header);
      const trimmed = header.trim();
      if (isIPv4(trimmed)) {
        expect(address).toBe(trimmed);
      } else if (address !== undefined) {
        expect(isIPv6(trimmed.replace(/%.*$/s, ""))).toBe(true);
      }
    }),
    { numRuns: cases(5_000) },
  );
});

describe("an IPv6 address in hexadecimal notation", () => {
  const read = (text: string): number[] | undefined => {
    const groups = new Uint16Array(8).fill(0xabcd);
    return readIPv6(text, groups) ? Array.from(groups) : undefined;
  };
  /** Generates IP addresses with zeros in any position, and strings that are almost IP addresses. */
  const group = fc.oneof(
    { weight: 2, arbitrary: fc.constant("0") },
    fc.nat(0xffff).map((value) => value.toString(16)),
    fc.string({ unit: fc.constantFrom(..."0123456789abcdefABCDEFg"), minLength: 0, maxLength: 5 }),
  );
  const almostAddress = fc.oneof(
    fc.array(group, { maxLength: 10 }).map((groups) => groups.join(":")),
    fc
      .tuple(fc.array(group, { maxLength: 8 }), fc.array(group, { maxLength: 8 }))
      .map(([before, after]) => `${before.join(":")}::${after.join(":")}`),
    fc.string({ unit: fc.constantFrom(..."01afAF::::.%/ "), maxLength: 45 }),
    fc.ipV6(),
  );

  test("is parsed like ipaddr.js does, except that dotted notation and zones are rejected", async () => {
    await fc.assert(
      fc.property(almostAddress, (text) => {
        const plain = !/[.%]/.test(text) && ipaddr.IPv6.isValid(text);
        expect(read(text)).toEqual(plain ? ipaddr.IPv6.parse(text).parts : undefined);
      }),
      { numRuns: cases(20_000) },
    );
  });

  test("is normalized to its /64 network, formatted like ipaddr.js does", async () => {
    const groups = fc.array(fc.oneof(fc.constant(0), fc.nat(0xffff)), { minLength: 4, maxLength: 4 });
    await fc.assert(
      fc.property(groups, (network) => {
        const address = new ipaddr.IPv6([...network, 0, 0, 0, 0]).toRFC5952String();
        expect(normalizeIpAddress(new ipaddr.IPv6([...network, 1, 2, 3, 4]).toString())).toBe(
          `${address}/64`,
        );
      }),
      { numRuns: cases(5_000) },
    );
  });

  test("is IPv4-mapped only if it is in ::ffff:0:0/96", () => {
    const mapped = ["::ffff:1:2", "::fffe:1:2", "::1:ffff:1:2", "::ffff:0:1:2"];
    expect(mapped.map((text) => isIPv4Mapped(Uint16Array.from(read(text) ?? [])))).toEqual([
      ...[true, false, false, false],
    ]);
  });
});

describe("the bytes of a ClientAddress", () => {
  const header = fc.oneof(
    fc.ipV4(),
    fc.ipV4().map((address) => `::ffff:${address}`),
    fc.ipV6(),
    fc.constantFrom("", "nonsense", "0.0.0.4", "::", "::4", "4::", "0:0:0:6::"),
  );
  const toHex = ({ words, bytes }: ClientAddress): string =>
    Buffer.from(Int32Array.from(words).buffer).subarray(0, bytes).toString("hex");

  test("are equal for two headers if and only if their formatted addresses are equal", async () => {
    await fc.assert(
      fc.property(header, header, (one, other) => {
        const [a, b] = [new ClientAddress().read(one), new ClientAddress().read(other)];
        expect(toHex(a) === toHex(b)).toBe(a.format(64) === b.format(64));
      }),
      { numRuns: cases(5_000) },
    );
  });

  test("are 4 for IPv4 and 8 for IPv6, and keep nothing of the previously read address", () => {
    const reused = new ClientAddress();
    const read = ["102:304:506:708::", "203.0.113.9", "none"].map((text) => toHex(reused.read(text)));
    expect([read[0]?.length, ...read.slice(1)]).toEqual([16, "cb007109", ""]);
  });
});

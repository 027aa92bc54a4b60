import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ClientAddress } from "../../../../../shared/request/address.ts";
import { type IpRange, IpRanges, parseIpRange } from "../../../../../shared/rules/lists/ip-ranges.ts";
import { type Network, parseNetwork } from "../../../../../shared/rules/lists/network.ts";
import { buildTables, searchTables } from "../../../../../shared/rules/lists/network-table.ts";

/** With few values, many ranges are nested. */
const parts = fc.array(fc.constantFrom(0, 1, 128, 255), { minLength: 4, maxLength: 4 });
const address = fc.oneof(
  parts.map((octets) => octets.join(".")),
  parts.map((groups) => groups.map((group) => `${(257 * group).toString(16)}:${group}`).join(":")),
);
const getLength = (text: string): number => (text.includes(":") ? 128 : 32);

it("finds the same bans as a scan of the list", async () => {
  const bans = fc.array(fc.tuple(address, fc.nat(128), fc.nat(9)), { minLength: 40 });
  await fc.assert(
    fc.property(bans, address, (drawn, ip) => {
      const entries = drawn.flatMap(([start, bits, until]) => {
        const network = parseNetwork(`${start}/${bits % (getLength(start) + 1)}`);
        return network ? [["rule", network, until] as const] : [];
      });
      const client = new ClientAddress().read(ip);
      const expected = [...new Map(entries.map((entry) => [entry[1].text, entry])).values()]
        .filter(
          ([, { text }, until]) => until > 2 && new IpRanges([parseIpRange(text) as IpRange]).has(client),
        )
        .sort(([, a], [, b]) => a.bits - b.bits)
        .map(([, { text }, until]) => ({ network: text, until }));
      const prefix = parseNetwork(`${ip}/${getLength(ip)}`) as Network;
      const merged = buildTables(entries.slice(20), buildTables(entries.slice(0, 20)), 2);
      expect(searchTables(merged, "rule", prefix, 2)).toEqual(expected);
      expect(searchTables(buildTables(entries), "rule", prefix, 2)).toEqual(expected);
    }),
  );
});

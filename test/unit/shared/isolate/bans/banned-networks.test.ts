import * as fc from "fast-check";
import { expect, it } from "vitest";
import { BannedNetworks } from "../../../../../shared/isolate/bans/banned-networks.ts";
import { ClientAddress } from "../../../../../shared/request/address.ts";
import { epochMs } from "../../../../../shared/time.ts";

it("skips repeated changes, and reports missing ones", () => {
  const networks = new BannedNetworks([]);
  const receive = (id: string, ...ends: number[]): boolean =>
    networks.receive(
      { id, isPartial: true, bans: ends.map((until) => ["v", "10.0.0.0/24", until]) },
      epochMs(1),
    );
  const getEnd = () => networks.findByVersion("v", new ClientAddress().read("10.0.0.7"), 1)[0]?.until;
  networks.receive({ id: "a.1", bans: [] }, epochMs(1));
  expect([receive("a.2", 20), getEnd()]).toEqual([true, 20]);
  expect([receive("a.3", 20, 0), getEnd()]).toEqual([true, undefined]);
  expect([receive("a.2", 20), getEnd()]).toEqual([true, undefined]);
  expect([receive("a.5", 50), receive("b.4", 40), networks.id]).toEqual([false, false, "a.3"]);
  expect([receive("a.5", 40, 50), getEnd()]).toEqual([true, 50]);
});

it("finds the same bans before and after it merges the changes", async () => {
  const networkTexts = ["10.0.0.0/8", "10.0.0.0/16", "10.0.0.0/24", "10.0.1.0/24", "10.0.0.7/32"];
  const change = fc.tuple(fc.constantFrom("v", "w"), fc.constantFrom(...networkTexts), fc.nat(4));
  const client = new ClientAddress().read("10.0.0.7");

  await fc.assert(
    fc.property(fc.array(change, { minLength: 150, maxLength: 200 }), (changes) => {
      const networks = new BannedNetworks([]);
      const ends = new Map<string, number>();
      networks.receive({ id: "a.0", bans: [] }, epochMs(1));
      for (const [index, ban] of changes.entries()) {
        networks.receive({ id: `a.${index + 1}`, isPartial: true, bans: [ban] }, epochMs(1));
        ends.set(`${ban[0]} ${ban[1]}`, ban[2]);

        const expected = networkTexts
          .map((network) => ({ network, until: ends.get(`v ${network}`) ?? 0 }))
          .filter(({ network, until }) => network !== "10.0.1.0/24" && until > 2);
        expect(networks.findByVersion("v", client, 2)).toEqual(expected);
      }
    }),
    { numRuns: 20 },
  );
});

it("merges rarely while bans arrive one at a time, and soon after the last one", () => {
  const networks = new BannedNetworks([]);
  const lookUp = () => networks.findByVersion("v", new ClientAddress().read("10.0.0.7"), 1);
  const tables = new Set<object>();
  networks.receive({ id: "a.0", bans: [] }, epochMs(1));

  for (let index = 1; index <= 1_000; index++) {
    const network = `10.${index >> 8}.${index & 255}.0/24`;
    networks.receive({ id: `a.${index}`, isPartial: true, bans: [["v", network, 9]] }, epochMs(1));
    lookUp();
    tables.add(networks.parts[0]);
  }
  expect(tables.size).toBeLessThan(20);

  Array.from({ length: 200 }, lookUp);
  expect(networks.parts[1]).toEqual([]);
});

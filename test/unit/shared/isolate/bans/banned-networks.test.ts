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
  expect([receive("a.5", 50), receive("b.4", 40), networks.list.id]).toEqual([false, false, "a.3"]);
  expect([receive("a.5", 40, 50), getEnd()]).toEqual([true, 50]);
});

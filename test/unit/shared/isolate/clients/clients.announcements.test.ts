/** How an isolate applies announcements of claims and bans. */

import { describe, expect, it } from "vitest";
import { applyAnnouncement } from "../../../../../shared/isolate/announcements.ts";
import type { Client } from "../../../../../shared/isolate/clients/client.ts";
import type { ClientStore } from "../../../../../shared/isolate/clients/clients.ts";
import { getAvailableAt, listClientStates } from "../../../../../shared/isolate/view.ts";
import type { KeyHasher } from "../../../../../shared/keys/key.ts";
import { parseTag } from "../../../../../shared/keys/key.ts";
import type { Announcement } from "../../../../../shared/protocol/messages.ts";
import { durationMs, type EpochMs } from "../../../../../shared/time.ts";
import { getOutcome, ManualWorld, ruleWith } from "../../../support/manual-world.ts";
import { at, MINUTE, T0 } from "../../../support/test-owner.ts";

const claim = {
  ruleVersion: ruleWith().ruleId,
  epoch: 1,
  version: 1,
  recall: [],
  claimedMs: durationMs(2 * MINUTE),
};
const listStates = ({ clients }: { readonly clients: ClientStore }, now: EpochMs) =>
  [...listClientStates(clients, now)].map(([, state]) => state);

/** Creates an isolate, with functions that announce and inspect clients by name. */
function createIsolate(options: ConstructorParameters<typeof ManualWorld>[0] = {}) {
  const world = new ManualWorld(options);
  const { clients } = world.node(0);
  const hasher = clients.hashers[0] as KeyHasher;
  const getKey = (client: string): string => hasher.hash(`ip=${client}`);
  const findSlot = (client: string, now: EpochMs = world.now): number => {
    const { hi, lo } = parseTag(getKey(client));
    return clients.table.findOrCreate(0, hi, lo, now);
  };
  return {
    world,
    clients,
    findSlot,
    announce: (
      client: string,
      fields: Partial<Announcement> = {},
      now: EpochMs = world.now,
    ): Client | undefined =>
      applyAnnouncement(clients, { ...claim, key: getKey(client), ...fields }, now, 0.5),
    getRecord: (client: string): Client | undefined => clients.getRecordAt(findSlot(client)),
    getAvailable: (client: string, now: EpochMs = world.now): number =>
      getAvailableAt(clients, findSlot(client, now), now),
  };
}

describe("an isolate that receives announcements", () => {
  it("reports its local usage after a claim, and retries until it gets a reply", () => {
    const world = new ManualWorld({ nodes: 2 });
    world.request(1);
    world.request(1);
    for (let n = 0; n < 4; n += 1) {
      world.request(0);
    }
    world.deliver(world.takeMessage("lease-request"));
    world.deliver(world.takeMessage("announcement", 1));
    expect(listStates(world.node(1), world.now)).toMatchObject([{ used: 2, credit: 2, claimed: true }]);
    world.network = [];
    world.tick(24);
    expect(world.network).toEqual([]);
    world.tick(1);
    expect(world.takeMessage("lease-request")).toMatchObject({
      leaseRequest: { source: "0000000000000001.1", spent: 2, credit: 2, want: [] },
    });
    for (let ms = 0; ms < 600; ms += 50) {
      world.pass(50);
    }
    // 3 from the claiming isolate, whose fourth request timed out, and these 2.
    expect(world.count()).toBe(5);
    world.pass(1_000);
    world.tick(20_000);
    expect(world.network).toEqual([]);
  });

  it("sends no report after a claim if it has no usage, and asks the owner for its first request", () => {
    const world = new ManualWorld({ nodes: 2 });
    for (let n = 0; n < 4; n += 1) {
      world.request(0);
    }
    world.deliverAll();
    world.tick(100);
    expect(world.network).toEqual([]);
    const first = world.requestAndDeliver(1);
    expect(getOutcome(first)).toBe("owner");
  });

  it("suspends its local allowance for the announced time", () => {
    const { announce, getAvailable } = createIsolate();
    const claimedMs = durationMs(1);
    announce("c", { claimedMs, askFirstMs: MINUTE });
    expect([getAvailable("c", at(MINUTE - 1)), getAvailable("c", at(MINUTE))]).toEqual([0, 3]);
    // A newer announcement replaces an older one, even with a shorter time.
    announce("c", { claimedMs, version: 2, askFirstMs: durationMs(3 * MINUTE) }, at(MINUTE));
    expect(getAvailable("c", at(2 * MINUTE))).toBe(0);
    announce("c", { claimedMs: durationMs(0), version: 3 }, at(2 * MINUTE));
    expect(getAvailable("c", at(2 * MINUTE))).toBe(3);
  });

  it("also ends its local allowance for a claim in a reply from the previous window", () => {
    const world = new ManualWorld({ rules: [ruleWith({ threshold: 2 })], announces: false });
    world.tick(MINUTE - 50);
    const [local, claiming] = [world.request(0), world.request(0)];
    world.deliver(world.takeMessage("lease-request"));
    // The next window begins before the reply arrives.
    world.tick(100);
    world.deliver(world.takeMessage("reply"));
    world.deliverAll();
    expect([local, claiming].map(getOutcome)).toEqual(["credit", "owner"]);
    expect(world.request(0).decision).toBeUndefined();
  });

  it("creates no entry for an expired announcement or an unknown rule", () => {
    const { announce, clients } = createIsolate();
    const over = durationMs(0);
    expect(announce("c", { claimedMs: over })).toBeUndefined();
    expect(announce("c", { ruleVersion: "f".repeat(16) })).toBeUndefined();
    expect([...clients.table.slots()]).toEqual([]);
  });

  it("applies the highest epoch and version, regardless of the order of arrival", () => {
    const { announce, clients } = createIsolate();
    announce("c", { epoch: 2, version: 2, askFirstMs: MINUTE });
    announce("c", { epoch: 2, version: 1, fullMs: MINUTE });
    announce("c", { epoch: 1, version: 9, fullMs: MINUTE });
    expect(listStates({ clients }, T0)).toMatchObject([
      { claimed: true, blockedUntil: null, used: 0, credit: 0 },
    ]);
  });
});

describe("an isolate that receives a lower epoch from a recreated account", () => {
  it("applies the claim at once, and the other fields once its cached state has expired", () => {
    const { announce, getRecord, clients } = createIsolate();
    announce("c", { epoch: 3, claimedMs: durationMs(1) });
    announce("c", { epoch: 1, fullMs: MINUTE });
    expect(getRecord("c")?.lease).toMatchObject({ blocks: { epoch: 3 } });
    expect(listStates({ clients }, T0)).toMatchObject([{ claimed: true, blockedUntil: null }]);
    announce("c", { epoch: 1, fullMs: MINUTE }, at(2 * MINUTE));
    expect(listStates({ clients }, at(2 * MINUTE))).toMatchObject([{ blockedUntil: at(3 * MINUTE) }]);
  });
});

describe("an isolate that receives announcements for more clients than it has records", () => {
  /** Creates an isolate with four records and one set, so a floor applies to every client. */
  const createSmallIsolate = () => {
    const isolate = createIsolate({ sets: 1, clients: { recordsMax: 4 } });
    return { ...isolate, spend: (client: string) => isolate.world.request(0, { client }) };
  };

  it("evicts records without local usage first, which lowers no local allowance and ends no claim", () => {
    const { spend, announce, getRecord, getAvailable, clients } = createSmallIsolate();
    spend("here");
    announce("here");
    const record = getRecord("here");
    expect(record).toBeDefined();
    for (let n = 0; n < 200; n += 1) {
      announce(`elsewhere ${n}`, { askFirstMs: claim.claimedMs });
    }
    expect(getRecord("here")).toBe(record);
    expect(getRecord("elsewhere 199")).toBeDefined();
    expect([getAvailable("elsewhere 0"), getAvailable("new"), clients.table.replacements]).toEqual([0, 3, 0]);
  });

  it("evicts a record with usage only if there is no other, and leaves a floor", () => {
    const { spend, announce, getRecord, getAvailable, clients } = createSmallIsolate();
    const four = ["a", "b", "c", "d"];
    for (const client of four) {
      spend(client);
      announce(client);
    }
    expect([getAvailable("new"), clients.table.replacements]).toEqual([3, 0]);
    announce("elsewhere");
    expect([getRecord("elsewhere") !== undefined, clients.table.replacements]).toEqual([true, 1]);
    expect(four.filter((client) => getRecord(client) !== undefined)).toHaveLength(3);
    // The evicted record may have held a lease of up to the limit, so new clients have no local allowance.
    expect(getAvailable("newer")).toBe(0);
  });
});

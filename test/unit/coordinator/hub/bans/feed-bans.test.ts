/** After a restart, a hub's feed has the newest manual bans again, but no automatic, imported or expired ones. */
import { inspect } from "node:util";
import { expect, it, vi } from "vitest";
import { restoreBansFor, restoreBansOnDemand } from "../../../../../coordinator/hub/bans/feed-bans.ts";
import { ListStore, NEWEST_BANS_MAX } from "../../../../../coordinator/hub/bans/list-store.ts";
import { Feed } from "../../../../../shared/hub/feed.ts";
import { retainAnnouncement } from "../../../../../shared/protocol/announcements.ts";
import type { Announcement } from "../../../../../shared/protocol/messages.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { MemoryRows } from "../../../../../simulation/simulator/rows.ts";
import { at } from "../../../support/test-owner.ts";

const HOUR = 3_600_000;
const createBan = (client: number, fields: Partial<Announcement>): Announcement => ({
  key: client.toString(16).padStart(13, "0").padEnd(32, "0"),
  ruleVersion: "0123456789abcdef",
  epoch: 1,
  version: 1,
  claimedMs: durationMs(0),
  recall: [],
  barredMs: durationMs(HOUR),
  ...fields,
});

const createManualBan = (client: number, fields: Partial<Announcement> = { byHand: true }): Announcement => {
  const stamp = { by: "code", at: 10_000 - client, hashId: "", owners: 1 };
  return createBan(client, { manual: { rule: "api", blocks: { until: at(HOUR), stamp } }, ...fields });
};

/** Starts a hub on the given rows. Calling it again simulates a restart. */
function start(kv: MemoryRows, ms = 0) {
  const feed = new Feed(`feed-${ms}`);
  const lists = new ListStore({ kv }, at(ms));
  restoreBansOnDemand(feed, lists);

  const receive = (announcement: Announcement): void => {
    const retained = retainAnnouncement(announcement, at(ms));
    restoreBansFor(feed, lists, [retained], at(ms));
    if (feed.publish(retained, at(ms))) {
      lists.record(retained, at(ms));
    }
  };
  const listBanned = () =>
    feed.listActive(Infinity, at(ms)).map(({ key }) => Number(`0x${key.slice(0, 13)}`));
  return { lists, receive, listBanned };
}
const listRows = (kv: MemoryRows): string[] => Array.from(kv.list({ prefix: "" }), ([name]) => name);

it.each([true, false])("restores the newest manual bans up to its capacity (tags cached: %s)", (isCached) => {
  const kv = new MemoryRows();
  const { lists, receive } = start(kv);
  for (let client = NEWEST_BANS_MAX + 10; client > 0; client -= 1) {
    receive(createManualBan(client));
  }
  receive(createBan(9_000, {}));
  expect(listRows(kv)).toHaveLength(NEWEST_BANS_MAX + 10);
  if (isCached) {
    lists.saveTags(at(0));
  }

  expect(start(kv, 1).listBanned()).toEqual(Array.from({ length: NEWEST_BANS_MAX }, (_, index) => index + 1));
});

it("reads no imported ban to restore the others, and reads those once", () => {
  const kv = new MemoryRows();
  const { lists, receive } = start(kv);
  receive(createManualBan(1));
  // Every later announcement of a client repeats its ban.
  receive(createManualBan(1, { version: 2 }));
  for (let client = 2; client < 50; client += 1) {
    receive(createManualBan(client, { imported: true }));
  }
  lists.saveTags(at(0));

  const { listBanned } = start(kv, 1);
  const [get, list] = [vi.spyOn(kv, "get"), vi.spyOn(kv, "list")];
  expect([listBanned(), listBanned()]).toEqual([[1], [1]]);
  expect([get.mock.calls.length, list.mock.calls.length]).toEqual([1, 0]);
});

it("a delayed announcement does not restore a ban that was lifted", () => {
  const kv = new MemoryRows();
  const { receive } = start(kv);
  const { barredMs: _, ...lifted } = createBan(1, { version: 2, released: true });
  for (const announcement of [createManualBan(1), lifted, createManualBan(1)]) {
    receive(announcement);
  }
  expect([listRows(kv), start(kv, 1).listBanned()]).toEqual([[], []]);
});

it("a delayed announcement does not lift a newer ban after a restart", () => {
  const kv = new MemoryRows();
  start(kv).receive(createManualBan(1, { byHand: true, version: 2 }));
  const { barredMs: _, ...outdated } = createBan(1, {});
  start(kv, 1).receive(outdated);
  expect(start(kv, 2).listBanned()).toEqual([1]);
});

it("keeps a ban until it ends, and then nothing of its client", () => {
  const kv = new MemoryRows();
  const { receive } = start(kv);
  receive(createManualBan(1));
  receive(createBan(2, { byHand: true, manual: { rule: "api", blocks: { until: at(2 * HOUR) } } }));
  expect(start(kv, HOUR - 1).listBanned()).toEqual([1, 2]);

  const { lists, listBanned } = start(kv, HOUR);
  expect([listBanned(), lists.deleteExpired(at(HOUR))]).toEqual([[2], true]);
  const stored = inspect([...kv.list({ prefix: "" })], { depth: null });
  expect([1, 2].map((client) => stored.includes(createBan(client, {}).key))).toEqual([false, true]);
});

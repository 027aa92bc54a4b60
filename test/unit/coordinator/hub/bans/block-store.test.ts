/** A hub stores a bounded number of manual bans. It stores no automatic bans and no expired ones. */
import { expect, it } from "vitest";
import { BLOCKS_STORED_MAX, BlockStore } from "../../../../../coordinator/hub/bans/block-store.ts";
import { Feed } from "../../../../../shared/hub/feed.ts";
import { retainAnnouncement } from "../../../../../shared/protocol/announcements.ts";
import type { Announcement } from "../../../../../shared/protocol/messages.ts";
import { durationMs } from "../../../../../shared/time.ts";
import { MemoryRows } from "../../../../../simulation/simulator/rows.ts";
import { at } from "../../../support/test-owner.ts";

const HOUR = 3_600_000;
const createBan = (client: number, fields: Partial<Announcement>): Announcement => ({
  key: client.toString(16).padStart(32, "0"),
  ruleVersion: "0123456789abcdef",
  epoch: 1,
  version: 1,
  claimedMs: durationMs(0),
  recall: [],
  barredMs: durationMs(HOUR),
  ...fields,
});

/** Starts a hub on the given rows. Calling it again simulates a restart. */
function start(kv: MemoryRows, ms = 0) {
  const feed = new Feed(`feed-${ms}`);
  const store = new BlockStore({ kv }, feed);
  const receive = (announcement: Announcement): void => {
    const retained = [retainAnnouncement(announcement, at(ms))];
    store.loadKeys(retained, at(ms));
    feed.enqueue(retained, at(ms));
    store.record(retained, at(ms));
  };
  const listBanned = () => feed.listActive(Infinity, at(ms)).map(({ key }) => Number(`0x${key}`));
  return { receive, listBanned };
}
const countRows = (kv: MemoryRows): number => [...kv.list({ prefix: "" })].length;

it("stores the newest manual bans up to its capacity, and no automatic bans", () => {
  const kv = new MemoryRows();
  const { receive } = start(kv);
  const more = 100;
  for (let client = 0; client < BLOCKS_STORED_MAX + more; client += 1) {
    receive(createBan(client, { byHand: true }));
  }
  for (let client = 10_000; client < 20_000; client += 1) {
    receive(createBan(client, {}));
  }
  expect(countRows(kv)).toBe(BLOCKS_STORED_MAX);
  const { listBanned } = start(kv, 1);
  expect(listBanned().toSorted((a, b) => a - b)).toEqual(
    Array.from({ length: BLOCKS_STORED_MAX }, (_, index) => more + index),
  );
});

it("a delayed announcement does not restore a ban that was lifted", () => {
  const kv = new MemoryRows();
  const { receive } = start(kv);
  const { barredMs: _, ...lifted } = createBan(1, { version: 2, released: true });
  for (const announcement of [createBan(1, { byHand: true }), lifted, createBan(1, { byHand: true })]) {
    receive(announcement);
  }
  expect([countRows(kv), start(kv, 1).listBanned()]).toEqual([0, []]);
});

it("deletes expired bans and unreadable rows", () => {
  const kv = new MemoryRows();
  start(kv).receive(createBan(1, { byHand: true }));
  kv.put("blocked:damaged", { at: at(0), news: new Uint8Array([1, 2, 3]) });
  expect(start(kv, HOUR - 1).listBanned()).toEqual([1]);
  expect(countRows(kv)).toBe(1);
  expect(start(kv, HOUR).listBanned()).toEqual([]);
  expect(countRows(kv)).toBe(0);
});

// A hub that receives no calls deletes personal data only in its alarm, which it sets while data is left.
it("deleteExpired keeps a manual ban until it ends, and reports whether any ban is left", () => {
  const [kv, feed] = [new MemoryRows(), new Feed("feed")];
  const store = new BlockStore({ kv }, feed);
  const bans = [retainAnnouncement(createBan(1, { claimedMs: durationMs(HOUR), byHand: true }), at(0))];
  feed.enqueue(bans, at(0));
  expect(store.record(bans, at(0))).toBe(true);
  expect([store.deleteExpired(at(HOUR - 1)), countRows(kv)]).toEqual([true, 1]);
  expect([store.deleteExpired(at(HOUR)), countRows(kv)]).toEqual([false, 0]);
});

/** What a hub reads from storage when it wakes up with many manual bans. */
import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { expect, it, vi } from "vitest";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import type { Announcement } from "../../shared/protocol/messages.ts";
import { LEASE_SCHEMA } from "../../shared/protocol/schema.ts";
import { TagTable } from "../../shared/protocol/tag-table.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { sum } from "../../simulation/tools/statistics.ts";
import { connect, decodeFeedFrame } from "./black-box.ts";

const BANS = 600;
const RULE_VERSION = "00112233445566aa";

const createClaim = (client: number, version = 1): Announcement => ({
  key: client.toString(16).padStart(8, "0").padEnd(32, "0"),
  ruleVersion: RULE_VERSION,
  epoch: 1,
  version,
  claimedMs: durationMs(60_000),
  recall: [],
});
const createBan = (client: number, version = 1): Announcement => ({
  ...createClaim(client, version),
  barredMs: durationMs(3_600_000),
  byHand: true,
  manual: { rule: "test", blocks: { until: epochMs(Date.now() + 3_600_000) } },
});

/** Returns a hub that has left memory, and a function that counts the rows that it has read since. */
async function createSleepingHub() {
  const hub = env.REGION_HUB.getByName(`hub-${crypto.randomUUID()}`);
  await hub.announce(encodeAnnouncements(Array.from({ length: BANS }, (_, client) => createBan(client, 2))));
  // The first frame is sent once the hub has saved its tags.
  const { next, socket } = await connect(hub, `/watch?schema=${LEASE_SCHEMA}&listed=`, decodeFeedFrame);
  await next();
  socket.close();
  const kv = await runInDurableObject(hub, (_, { storage }) => Object.getPrototypeOf(storage.kv));
  await evictDurableObject(hub);

  // The next call starts the hub with a new storage, so the spies have to be on the prototype. All objects of the isolate share it.
  const reads: { readonly reader: unknown; readonly rows: number }[] = [];
  const { get, list } = kv;
  vi.spyOn(kv, "get").mockImplementation(function (this: unknown, name: unknown) {
    reads.push({ reader: this, rows: 1 });
    return get.call(this, name);
  });
  vi.spyOn(kv, "list").mockImplementation(function (this: unknown, options: unknown) {
    const rows = [...list.call(this, options)];
    reads.push({ reader: this, rows: rows.length });
    return rows;
  });

  const countReads = (): Promise<number> =>
    runInDurableObject(hub, (_, { storage }) =>
      sum(reads.filter(({ reader }) => reader === storage.kv).map(({ rows }) => rows)),
    );
  return { hub, countReads };
}

it.each([
  ["a claim", createClaim(BANS)],
  ["another ban", createBan(BANS)],
])("reads only a few rows for %s", async (_, announcement) => {
  const { hub, countReads } = await createSleepingHub();
  await hub.announce(encodeAnnouncements([announcement]));
  expect(await countReads()).toBeGreaterThan(0);
  expect(await countReads()).toBeLessThan(20);
});

it("reads only a few rows for an isolate that connects, and sends it the tag of every banned client", async () => {
  const { hub, countReads } = await createSleepingHub();
  // Another hub of the isolate can start at any time, and its reads must not count.
  await env.REGION_HUB.getByName(`hub-${crypto.randomUUID()}`).claims([RULE_VERSION], 1);
  const { next, socket } = await connect(hub, `/watch?schema=${LEASE_SCHEMA}&listed=`, decodeFeedFrame);
  expect(new TagTable((await next()).listed?.table).size).toBe(BANS);
  expect(await countReads()).toBeGreaterThan(0);
  expect(await countReads()).toBeLessThan(20);
  socket.close();
});

it("lists the stored bans after newer announcements, and ignores an outdated announcement of a banned client", async () => {
  const { hub } = await createSleepingHub();
  const unban: Announcement = { ...createClaim(1, 3), claimedMs: durationMs(0), released: true };
  await hub.announce(encodeAnnouncements([createClaim(0, 1), unban, createClaim(BANS)]));
  const claims = await hub.claims([RULE_VERSION], 1_000);
  expect(claims[0]?.key).toBe(createClaim(BANS).key);
  const banned = claims.filter(({ penaltyUntil }) => penaltyUntil !== undefined).map(({ key }) => key);
  expect(banned).toHaveLength(BANS - 1);
  expect(banned).toContain(createClaim(0).key);
});

import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import { getListTag } from "../../shared/protocol/manual-state.ts";
import type { Announcement, FeedFrame } from "../../shared/protocol/messages.ts";
import { LEASE_SCHEMA } from "../../shared/protocol/schema.ts";
import { TagTable } from "../../shared/protocol/tag-table.ts";
import { durationMs, epochMs } from "../../shared/time.ts";
import { connect, decodeFeedFrame } from "./black-box.ts";
import { buildReport } from "./reports.ts";

const HUBS = env.REGION_HUB;
/** If no RegionHub class is declared, the KeyOwner class serves as the hub. */
const OWNERS = env.KEY_OWNER as unknown as typeof HUBS;

let hubCount = 0;
let hubs = HUBS;
const newHub = () => {
  hubCount += 1;
  return hubs.getByName(`hub-${hubCount}`);
};

/** Returns the key hash of a client from 1 to 9. */
const getKey = (client: number): string => `${client}`.repeat(32);

const createClaim = (key: number, version: number): Announcement => ({
  key: getKey(key),
  ruleVersion: "00112233445566aa",
  epoch: 1,
  version,
  claimedMs: durationMs(60_000),
  recall: [],
});

/** Returns the announcement of a manual or an automatic ban. A duration of 0 lifts the ban. */
const createBan = (key: number, version: number, forMs: number, byHand = true): Announcement => ({
  key: getKey(key),
  ruleVersion: "00112233445566aa",
  epoch: 1,
  version,
  claimedMs: durationMs(0),
  recall: [],
  ...(forMs > 0
    ? {
        barredMs: durationMs(forMs),
        ...(byHand && { byHand, manual: { rule: "test", blocks: { until: epochMs(Date.now() + forMs) } } }),
      }
    : { released: true }),
});

type Hub = ReturnType<typeof newHub>;

const subscribe = (hub: Hub, feed = "", number = 0, listId = "") =>
  connect(
    hub,
    `/watch?feed=${feed}&number=${number}&schema=${LEASE_SCHEMA}&listed=${listId}`,
    decodeFeedFrame,
  );

/** Returns the clients that a frame lists as manually banned. */
function listBanned({ listed }: FeedFrame): number[] {
  const table = new TagTable(listed?.table);
  return [1, 2, 3, 4, 5].filter((client) => table.has(getListTag(getKey(client))));
}

describe.each([
  ["RegionHub", HUBS],
  ["KeyOwner", OWNERS],
])("a hub of the class %s", (_name, namespace) => {
  beforeEach(() => {
    hubs = namespace;
  });

  it("sends a new subscriber a snapshot, and then each announcement", async () => {
    const hub = newHub();
    await hub.announce(encodeAnnouncements([createClaim(1, 1)]));
    const subscriber = await subscribe(hub);
    expect((await subscriber.next()).news).toEqual([expect.objectContaining({ version: 1 })]);
    await hub.announce(encodeAnnouncements([createClaim(1, 2)]));
    let frame = await subscriber.next();
    // A flush may first repeat an announcement from the snapshot, which is harmless.
    if (frame.news[0]?.version === 1) {
      frame = await subscriber.next();
    }
    expect(frame.news).toEqual([expect.objectContaining({ version: 2 })]);
    subscriber.socket.close();
  });

  it("sends a reconnecting subscriber the delta, and a subscriber of another feed the snapshot", async () => {
    const hub = newHub();
    await hub.announce(encodeAnnouncements([createClaim(1, 1)]));
    const first = await subscribe(hub);
    const { feed, upTo } = await first.next();
    first.socket.close();
    await hub.announce(encodeAnnouncements([createClaim(2, 1)]));
    const returning = await subscribe(hub, feed, upTo);
    expect((await returning.next()).news.map((item) => item.key.at(-1))).toEqual(["2"]);
    const newcomer = await subscribe(hub, "another-feed", 7);
    expect((await newcomer.next()).news.map((item) => item.key.at(-1))).toEqual(["1", "2"]);
    returning.socket.close();
    newcomer.socket.close();
  });

  it("starts a new feed after an eviction, and keeps serving its open sockets", async () => {
    const hub = newHub();
    const subscriber = await subscribe(hub);
    const before = await subscriber.next();
    await evictDurableObject(hub);
    await hub.announce(encodeAnnouncements([createClaim(3, 1)]));
    const after = await subscriber.next();
    expect(after.feed).not.toBe(before.feed);
    expect(after).toMatchObject({ after: 0, upTo: 1 });
    subscriber.socket.close();
  });

  it("keeps manual bans across an eviction, until they are lifted or expire", async () => {
    const hub = newHub();
    const subscriber = await subscribe(hub);
    await subscriber.next();
    const announce = async (...announcements: Announcement[]) => {
      await hub.announce(encodeAnnouncements(announcements));
      await subscriber.next();
    };
    const HOUR = 3_600_000;
    await announce(
      createBan(1, 1, HOUR),
      createBan(2, 1, HOUR),
      createBan(3, 1, HOUR, false),
      createBan(4, 1, HOUR / 2),
    );
    await announce(createBan(2, 2, 0));
    vi.setSystemTime(Date.now() + HOUR / 2);
    await evictDurableObject(hub);
    const newcomer = await subscribe(hub);
    const frame = await newcomer.next();
    expect(frame).toMatchObject({ after: 0, upTo: 0 });
    expect(listBanned(frame)).toEqual([1]);
    // A returning subscriber receives only the newer announcement, and the changed list.
    await announce(createBan(5, 1, HOUR));
    const returning = await subscribe(hub, frame.feed, frame.upTo, frame.listed?.id);
    const missed = await returning.next();
    expect(missed.news.map(({ key }) => key.at(-1))).toEqual(["5"]);
    expect(listBanned(missed)).toEqual([1, 5]);
    // Listing the claims reads the stored bans. Each has one row.
    const claims = await hub.claims(["00112233445566aa"], 9);
    expect(claims.map(({ key }) => key.at(-1)).sort()).toEqual(["1", "5"]);
    const rows = await runInDurableObject(hub, (_hub, { storage }) => [...storage.kv.list({ prefix: "" })]);
    const banRows = rows.filter(([name]) => name.endsWith(getKey(1)) || name.endsWith(getKey(5)));
    expect(banRows.map(([name]) => name.at(-1))).toEqual(["1", "5"]);
    for (const { socket } of [subscriber, newcomer, returning]) {
      socket.close();
    }
  });

  it("caches the changed list of bans before it hibernates, even if no isolate connects", async () => {
    const hub = newHub();
    const subscriber = await subscribe(hub);
    await subscriber.next();
    await hub.announce(encodeAnnouncements([createBan(1, 1, 3_600_000)]));
    await subscriber.next();
    const cached = await runInDurableObject(hub, (_hub, { storage }) => storage.kv.get("list-tags"));
    expect(cached).toMatchObject([
      {},
      { size: 1 },
      null,
      [{ rule: "test", version: "00112233445566aa" }],
      { size: 1 },
    ]);
    subscriber.socket.close();
  });

  it("keeps manual bans when its alarm runs before any isolate has reported", async () => {
    const hub = hubs.getByName("oc");
    await hub.announce(encodeAnnouncements([createBan(1, 1, 3_600_000)]));
    await vi.waitUntil(() => runDurableObjectAlarm(hub));
    await evictDurableObject(hub);
    const subscriber = await subscribe(hub);
    expect(listBanned(await subscriber.next())).toEqual([1]);
    expect(await hub.claims(["00112233445566aa"], 9)).toHaveLength(1);
    subscriber.socket.close();
  });

  it("lists the claims under the requested rules, newest first", async () => {
    const hub = newHub();
    const other = { ...createClaim(2, 1), ruleVersion: "f".repeat(16) };
    await hub.announce(
      encodeAnnouncements([{ ...createClaim(1, 1), label: "ip=203.0.113.*" }, other, createClaim(3, 1)]),
    );
    expect(await hub.claims(["00112233445566aa"], 9)).toEqual([
      { key: createClaim(3, 1).key, ruleVersion: "00112233445566aa", claimedUntil: expect.any(Number) },
      {
        key: createClaim(1, 1).key,
        ruleVersion: "00112233445566aa",
        claimedUntil: expect.any(Number),
        label: "ip=203.0.113.*",
      },
    ]);
    expect(await hub.claims(["00112233445566aa"], 1)).toHaveLength(1);
    expect(await hub.claims([], 9)).toEqual([]);
  });

  it("lists a client that is no longer over its limit as claimed, but not as blocked", async () => {
    const hub = newHub();
    await hub.announce(encodeAnnouncements([{ ...createClaim(1, 1), fullMs: durationMs(1) }]));
    await expect
      .poll(() => hub.claims(["00112233445566aa"], 9), { timeout: 30_000 })
      .toEqual([
        { key: createClaim(1, 1).key, ruleVersion: "00112233445566aa", claimedUntil: expect.any(Number) },
      ]);
  });

  it("keeps metrics and manual changes when its alarm wakes it", async () => {
    const hub = newHub();
    await hub.report(buildReport(1, 10));
    const change = { at: Date.now(), by: "token", what: "block", rule: "login", hash: "1", key: "ip=1" };
    await hub.changed(change);
    await evictDurableObject(hub);
    expect(await runDurableObjectAlarm(hub)).toBe(true);
    await evictDurableObject(hub);
    expect((await hub.metrics()).unlimited).toBe(10);
    const changes = await runInDurableObject(hub, (_hub, { storage }) => storage.kv.get("changes"));
    expect(changes).toEqual([change]);
  });

  /** Returns a stub that was obtained by id, so the object does not learn its name from the call. */
  const byId = (name: string): Hub => hubs.get(hubs.idFromString(hubs.idFromName(name).toString()));

  it("fails and logs an error if it does not know its name, and works once it is called by name", async () => {
    const log = vi.spyOn(console, "error").mockImplementation(() => {});
    const frame = encodeAnnouncements([createClaim(1, 1)]);
    // This object has not been called yet.
    const name = newHub().name ?? "";
    const error: unknown = await byId(name)
      .announce(frame)
      .then(String, ({ message }) => message);
    expect(error).toContain("must be addressed by name");
    expect(log.mock.calls.map(([line]) => JSON.parse(line))).toEqual([
      { event: "nameless-object", error: expect.stringContaining("by its id") },
    ]);
    log.mockRestore();
    expect(await hubs.getByName(name).announce(frame)).toEqual(expect.any(Number));
    expect(await hubs.getByName(name).claims(["00112233445566aa"], 9)).toHaveLength(1);
  });

  it("stores its name, so that it works when it is later woken by id", async () => {
    const hub = newHub();
    await hub.report(buildReport(1, 10));
    const name = hub.name ?? "";
    await runInDurableObject(hub, (_hub, state) => state.abort("killed")).catch(() => undefined);
    expect((await byId(name).metrics()).unlimited).toBe(10);
    expect(await runInDurableObject(byId(name), (_hub, { id }) => id.name)).toBeUndefined();
  });

  it("responds with 426 to a subscription without a WebSocket upgrade", async () => {
    const response = await newHub().fetch("https://hub/watch");
    expect([response.status, response.headers.get("Upgrade")]).toEqual([426, "websocket"]);
    await response.text();
  });
});

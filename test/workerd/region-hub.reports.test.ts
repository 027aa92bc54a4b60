/** The metrics reports of isolates: how a hub stores them across restarts, and streams them to the dashboard. */

import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import type { LiveMessage } from "../../plugins/api/logic/dashboard-stream.ts";
import { LimitedClientSet } from "../../plugins/metrics/logic/limited-client-set.ts";
import { decodeReceipt, parseReceipt, type Report } from "../../plugins/metrics/logic/report.ts";
import { REPORTS_PER_SECOND } from "../../shared/hub/report-budget.ts";
import { parseTag } from "../../shared/keys/key.ts";
import { REGIONS } from "../../shared/places/region.ts";
import { encodeAnnouncements } from "../../shared/protocol/announcements.ts";
import { SCHEMA } from "../../shared/protocol/schema.ts";
import { durationMs, epochMs, NEVER } from "../../shared/time.ts";
import { connect, decodeFeedFrame } from "./black-box.ts";
import { buildReport, RULE } from "./reports.ts";

const HASH = "00112233445566778899aabbccddeeff";

const key: Report["keys"][number] = {
  rule: RULE,
  tag: HASH.slice(0, 16),
  hash: HASH,
  label: "ip=203.0.113.9",
  window: 7,
  used: 5,
  claimed: true,
  blockedUntil: epochMs(2_000_000_000_000),
  blockedSince: epochMs(1_999_999_999_000),
};

let hubCount = 0;
const createHub = () => {
  hubCount += 1;
  return env.REGION_HUB.getByName(`reports-${hubCount}`);
};
type Hub = ReturnType<typeof createHub>;

/** Connects to a hub as the dashboard does. `next(kind)` waits for the next message of that kind. */
async function connectDashboard(hub: Hub, query: string) {
  const page = await connect(hub, `/live?${query}`, (data) => JSON.parse(String(data)) as LiveMessage);
  const next = <K extends LiveMessage["kind"]>(kind: K) =>
    page.next((message) => message.kind === kind) as Promise<Extract<LiveMessage, { kind: K }>>;
  return { ...page, next };
}

describe("a hub", () => {
  it("counts a repeated report once, and keeps the totals after a restart", async () => {
    const hub = createHub();
    const receipt = decodeReceipt(await hub.report(buildReport(1, 10)));
    expect(receipt).toEqual({ ok: true, schema: SCHEMA, value: { source: "isolate.1", seq: 1 } });
    await hub.report(buildReport(1, 10));
    await hub.report(buildReport(2, 15));
    // A delayed duplicate of the first report.
    await hub.report(buildReport(1, 10));
    await evictDurableObject(hub);
    expect((await hub.metrics()).unlimited).toBe(15);
    await hub.report(buildReport(2, 15));
    const { unlimited, rules, pops } = await hub.metrics();
    expect(unlimited).toBe(15);
    expect(rules).toEqual([
      {
        version: RULE,
        name: "login",
        mode: "enforce",
        counts: [0, 1, 2, 3, 4, 5, 6, 7],
        degraded: [1, 0, 0, 0, 0],
        further: [3, 1],
      },
    ]);
    expect(pops).toEqual([{ pop: "LHR", isolates: 1, watchAgeMs: 0, entries: 1, capacity: 8 }]);
  });

  it("includes the clients that samples have detected in its metrics, also after a restart", async () => {
    const hub = createHub();
    // One hub counts each client, so these keys cover all regions.
    const found = {
      ruleVersion: RULE,
      epoch: 1,
      version: 1,
      claimedMs: durationMs(1),
      recall: [],
      foundUnder: "api",
    };
    await hub.announce(
      encodeAnnouncements(REGIONS.map((_, index) => ({ ...found, key: `${index}`.padStart(32, "0") }))),
    );
    await vi.waitFor(async () => expect((await hub.metrics()).found).toEqual(new Map([["api", 1]])));
    await evictDurableObject(hub);
    expect((await hub.metrics()).found).toEqual(new Map([["api", 1]]));
  });

  it("accepts and acknowledges reports over an isolate's WebSocket, and closes it after an invalid message", async () => {
    const hub = createHub();
    const { socket: webSocket, next } = await connect(hub, "/watch?schema=3", (data) => data);
    webSocket.send(buildReport(1, 10));
    // Binary messages carry announcements. The receipt is a text message.
    const receipt = await next((data) => typeof data === "string");
    expect(parseReceipt(String(receipt))).toEqual({ source: "isolate.1", seq: 0, parked: 1 });
    expect((await hub.metrics()).unlimited).toBe(10);
    const closed = new Promise((resolve) => webSocket.addEventListener("close", ({ code }) => resolve(code)));
    webSocket.send("hello");
    expect(await closed).toBe(1008);
  });

  it("parks a report without a row, passes it on when its connection closes, and writes it after the last one", async () => {
    const hub = createHub();
    const open = () => connect(hub, "/watch?schema=3", (data) => data);
    const countRows = () =>
      runInDurableObject(hub, (_, { storage }) => [...storage.kv.list({ prefix: "reporters:" })].length);
    const close = async ({ socket }: Awaited<ReturnType<typeof open>>): Promise<void> => {
      const closed = new Promise((resolve) => socket.addEventListener("close", resolve));
      socket.close(1000);
      await closed;
    };
    const [first, second] = [await open(), await open()];

    first.socket.send(buildReport(1, 10));
    await first.next((data) => typeof data === "string");
    await evictDurableObject(hub);
    await close(first);
    await evictDurableObject(hub);
    expect([(await hub.metrics()).unlimited, await countRows()]).toEqual([10, 0]);

    await evictDurableObject(hub);
    await close(second);
    await evictDurableObject(hub);
    expect([(await hub.metrics()).unlimited, await countRows()]).toEqual([10, 1]);
  });

  it("tells all isolates to take turns once they exceed its budget for reports", async () => {
    const hub = createHub();
    const open = () => connect(hub, "/watch?schema=3", decodeFeedFrame);
    const first = await open();
    expect((await first.next()).reportEveryMs).toBeUndefined();
    const others = await Promise.all(Array.from({ length: 1.5 * REPORTS_PER_SECOND }, open));
    expect((await first.next()).reportEveryMs).toBe(2_000);
    const last = await open();
    expect((await last.next()).reportEveryMs).toBe(2_000);
    for (const { socket } of [first, last, ...others]) {
      socket.close();
    }
  });

  it("rejects a malformed report with an error in schema 1, which every release can read", async () => {
    const reply = decodeReceipt(await createHub().report(new Uint8Array([1, 2, 3])));
    expect(reply).toEqual({ ok: true, schema: 1, value: { error: "malformed", speaks: SCHEMA } });
  });
});

describe("a hub's dashboard stream", () => {
  it("sends the current counters, clients and announcements, and then each update", async () => {
    const hub = createHub();
    const claimedMs = durationMs(60_000);
    const announcement = { key: HASH, ruleVersion: RULE, epoch: 1, version: 1, claimedBy: "LHR", recall: [] };
    const claim = { ...announcement, claimedMs };
    const time = expect.any(Number);
    await hub.report(buildReport(1, 10, { keys: [key] }));
    await hub.announce(encodeAnnouncements([{ ...claim, label: "ip=203.0.113.9" }]));
    const page = await connectDashboard(hub, "news=1");
    expect((await page.next("counts")).pops).toEqual([
      { pop: "LHR", isolates: 1, rules: { [RULE]: [0, 1, 2, 3, 4, 5, 6, 7] }, unlimited: 10 },
    ]);
    const { tag: _, label: __, ...shown } = key;
    expect((await page.next("keys")).keys).toEqual([
      { ...shown, key: "ip=203.0.113.9", pop: "LHR", source: "isolate.1" },
    ]);
    const expected = {
      rule: RULE,
      key: "ip=203.0.113.9",
      hash: HASH,
      epoch: 1,
      version: 1,
      claimedBy: "LHR",
      claimedUntil: time,
      blockedUntil: null,
      released: false,
    };
    const initial = await page.next("news");
    expect([initial.standing, initial.news]).toEqual([true, [expected]]);
    await hub.announce(
      encodeAnnouncements([{ ...claim, version: 2, label: "ip=203.0.113.9", fullMs: claimedMs }]),
    );
    let update = await page.next("news");
    // The message for the first announcement may arrive a second time.
    if (update.news[0]?.version === 1) {
      update = await page.next("news");
    }
    expect([update.standing, update.news]).toEqual([
      false,
      [{ ...expected, version: 2, blockedUntil: time }],
    ]);
    await hub.announce(encodeAnnouncements([{ ...claim, version: 3, barredMs: claimedMs }]));
    expect((await page.next("news")).news).toMatchObject([{ version: 3, bannedUntil: time }]);
    await hub.announce(encodeAnnouncements([{ ...claim, version: 4, released: true }]));
    const released = await page.next("news");
    expect(released.news).toMatchObject([{ version: 4, key: HASH, blockedUntil: null, released: true }]);
    await hub.report(buildReport(2, 20));
    expect((await page.next("counts")).pops[0]?.unlimited).toBe(20);
    expect((await hub.story(RULE, HASH.slice(0, 16))).map(({ what, pop }) => [what, pop])).toEqual([
      ["seen", "LHR"],
      ["claimed", "LHR"],
      ["blocked", null],
      ["released", null],
    ]);
    page.socket.close();
  });

  it.each([
    ["no longer lists", "claims it", {}, 0],
    ["still lists", "finds it over its limit again", { fullMs: durationMs(60_000) }, 1],
  ])(
    "%s a client as limited if its reset arrives after an announcement that %s",
    async (_, __, newer, count) => {
      const hub = createHub();
      const now = epochMs(Date.now());
      const limited = new LimitedClientSet();
      const client = { hash: HASH, id: 1, texts: [RULE, "", "", "", ""], regular: 0 };
      limited.recordDenial(parseTag(HASH), now, now, () => client);
      await hub.report(buildReport(1, 10, { roster: limited.getDelta(NEVER, now) }));
      const claim = { key: HASH, ruleVersion: RULE, epoch: 2, claimedMs: durationMs(60_000), recall: [] };
      await hub.announce(encodeAnnouncements([{ ...claim, version: 2, ...newer }]));
      await hub.announce(encodeAnnouncements([{ ...claim, version: 1, released: true }]));

      const page = await connectDashboard(hub, "");
      const shown = new LimitedClientSet();
      shown.merge(await page.next("roster"), now);
      expect(shown.listLimited(epochMs(Date.now()))).toHaveLength(count);
      page.socket.close();
    },
  );

  it("lists the watched clients first, and then the others by descending usage", async () => {
    const hub = createHub();
    const keys = [4, 9, 1, 3, 5].map((used) => ({
      ...key,
      used,
      tag: `${used}`.repeat(16),
      label: `${used}`,
    }));
    await hub.report(buildReport(1, 0, { keys }));
    const page = await connectDashboard(hub, `wanted=${RULE}.${"3".repeat(16)}`);
    expect((await page.next("keys")).keys.map((shown) => shown.key)).toEqual(["3", "9", "5", "4", "1"]);
    page.socket.close();
  });

  it("sends the watched clients to the region's isolates, so that they report them more often", async () => {
    const hub = createHub();
    const { socket, next } = await connect(hub, "/watch?feed=&number=0&schema=3", decodeFeedFrame);
    const page = await connectDashboard(hub, `wanted=${RULE}.${HASH.slice(0, 16)}`);
    const { watched } = await next((frame) => frame.watched !== undefined);
    expect(watched?.keys).toEqual([`${RULE}.${HASH.slice(0, 16)}`]);
    page.socket.close();
    socket.close();
  });
});

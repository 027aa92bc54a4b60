/** An automatic ban of 30 s, which outlasts its window of 2 s. */
import { expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { deployRule, getStatuses } from "../support/single-rule.ts";

const BAN_MS = 30 * SECOND;
const RULE = {
  limit: 5,
  window: "2s",
  threshold: 3,
  algorithm: "fixed-window",
  align: "clock",
  block_for: "30s",
};

async function deployAndBan() {
  const { site, isolate } = await deployRule(RULE);
  const getBanEnd = async (): Promise<number> =>
    (await isolate.object(site.objects("owner")[0]?.name ?? "").inspect())[0]?.blockedUntil ?? 0;
  async function earnBan(): Promise<number> {
    const startedAt = site.now;
    expect(await getStatuses(isolate, 6)).toEqual([200, 200, 200, 200, 200, 429]);
    const end = await getBanEnd();
    expect(end).toBeGreaterThanOrEqual(startedAt + BAN_MS);
    return end;
  }
  return { site, isolate, getBanEnd, earnBan, end: await earnBan() };
}

it("bans the client in four isolates for the full 30 s, across two owner restarts and a hub restart", async () => {
  const { site, end, getBanEnd } = await deployAndBan();
  const isolates = site.startIsolates(4);
  const fetchStatuses = () => Promise.all(isolates.map(async (isolate) => (await isolate.fetch()).status));
  await Promise.all(isolates.map((isolate) => getStatuses(isolate, 6)));
  const callsBefore = site.network.calls({ method: "ask" }).length;
  for (let second = 1; second < 30; second += 1) {
    await site.advanceTo(end - BAN_MS + second * SECOND);
    if (second === 7 || second === 19) {
      site.resetObjects("owner");
    }
    if (second === 13) {
      site.resetObjects("hub");
    }
    expect([second, await fetchStatuses(), await getBanEnd()]).toEqual([second, [429, 429, 429, 429], end]);
  }
  // An occasional report confirms the ban. Rejections themselves cause no calls to the owner.
  expect(site.network.calls({ method: "ask" }).length - callsBefore).toBeLessThan(60);
  // Isolates receive the ban as a duration, so its end there differs by up to the latency of a message.
  await site.advanceTo(end - 200);
  expect(await fetchStatuses()).toEqual([429, 429, 429, 429]);
  await site.advanceTo(end + 200);
  expect(await fetchStatuses()).toEqual([200, 200, 200, 200]);
});

it("tells an isolate of the ban, although the hub has hibernated since", async () => {
  const { site } = await deployAndBan();
  await site.advance(15 * SECOND);
  const tokyo = site.startIsolate("NRT");
  await tokyo.fetch("/", { ip: "192.0.2.1" });
  await site.advance(SECOND);
  expect((await tokyo.fetch()).status).toBe(429);
});

it("starts a new ban at the first rejection after the previous ban has ended, and not before", async () => {
  const { site, isolate, end, earnBan } = await deployAndBan();
  await site.advanceTo(end - 20);
  expect((await isolate.fetch()).status).toBe(429);
  await site.advanceTo(end + 500);
  await earnBan();
});

it("keeps the row until the ban has ended, then deletes everything", async () => {
  const { site, end } = await deployAndBan();
  const storage = site.objects("owner")[0]?.storage;
  await site.advanceTo(end);
  expect(storage?.rows.size).toBe(1);
  // After two more windows and the allowed clock skew, no isolate remembers the ban. The owner needs a moment to start.
  await site.advanceTo(end + 6 * SECOND + 50);
  expect([storage?.rows.size, storage?.alarm]).toEqual([0, null]);
});

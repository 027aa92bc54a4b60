/** An isolate's connection to its hub: its lifetime, its failures, and the reports that it carries. */
import { expect, it } from "vitest";
import { HIGH_LOAD_PER_SECOND } from "../../../shared/owner/load.ts";
import { sum } from "../../../simulation/tools/statistics.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";
import { countReported, countSockets, deployRule, getStatuses } from "../support/single-rule.ts";

const RULE = { limit: 100, threshold: 50 };
const CONNECT = { method: "connect" };

it("a hub connection closes itself after 26 to 28 s, before the platform would cancel it", async () => {
  const { site, isolate } = await deployRule(RULE);
  await isolate.fetch();
  await site.advance(26 * SECOND);
  expect(countSockets(site)).toBe(1);
  await site.advance(2 * SECOND);
  expect(countSockets(site)).toBe(0);
  await isolate.drain();
  expect(isolate.cancelledInvocations).toBe(0);
});

it("later requests open exactly one new connection", async () => {
  const { site, isolate } = await deployRule(RULE);
  await isolate.fetch();
  await isolate.drain();
  await Promise.all(Array.from({ length: 12 }, () => isolate.fetch()));
  await site.advance(SECOND);
  expect([countSockets(site), site.network.calls(CONNECT).length]).toEqual([1, 2]);
});

it("under steady traffic, the next connection opens before the current one closes, and no report is lost", async () => {
  const { site, isolate } = await deployRule(RULE);
  for (let second = 0; second < 60; second += 1) {
    await isolate.fetch("/", { ip: `192.0.2.${second}` });
    await site.advance(SECOND);
    expect(countSockets(site)).toBeGreaterThan(0);
  }
  await isolate.drain();
  expect(countSockets(site)).toBe(0);
  expect(site.network.calls({ from: isolate, to: "hub" })).toHaveLength(3);
  expect(await countReported(isolate)).toBe(60);
});

it("after the hub drops the connection, the owner has to confirm a cached rejection", async () => {
  const { site, isolate } = await deployRule({ limit: 1, threshold: 1 });
  expect(await getStatuses(isolate, 2)).toEqual([200, 429]);
  await site.advance(SECOND);
  const countCallsForRejection = async (): Promise<number> => {
    const before = site.network.calls({ to: "owner" }).length;
    expect((await isolate.fetch()).status).toBe(429);
    await site.advance(10);
    return site.network.calls({ to: "owner" }).length - before;
  };
  expect(await countCallsForRejection()).toBe(0);
  site.resetObjects("hub");
  await site.advance(50);
  expect(await countCallsForRejection()).toBe(1);
});

it("an unreachable hub is retried with exponential backoff, and requests still get their responses", async () => {
  const { site, isolate } = await deployRule(RULE);
  site.network.fail({ to: "hub" });
  expect((await isolate.fetch()).status).toBe(200);
  await site.advance(1_500);
  const early = site.network.calls(CONNECT).length;
  // The delays are at most 0.5, 1, 2, 4, 5, 5 s and so on, and at least half of that.
  expect([2, 3, 4]).toContain(early);
  await site.advance(10 * SECOND);
  expect(site.network.calls(CONNECT).length - early).toBeLessThanOrEqual(6);
});

it("an isolate reports all its counters to its hub, including that an owner was under high load", async () => {
  const rule = { match: { path: "/api" }, limit: 1_000, threshold: 1, lease: 0, grace: 0, owners: 1 };
  const { site, isolate } = await deployRule(rule);
  await isolate.fetch("/");
  await site.advance(100);
  await isolate.fetch("/api");
  await site.advance(2 * SECOND - (site.now % SECOND));
  // One isolate cannot make enough calls in a second, so its first lease request is repeated.
  const [first] = site.network.calls({ method: "ask" });
  const owner = site.startIsolate().object(first?.to.name ?? "");
  await Promise.all(
    Array.from({ length: HIGH_LOAD_PER_SECOND }, () => owner.ask(first?.args[0] as Uint8Array)),
  );
  await isolate.fetch("/api");
  await isolate.drain();

  const { unlimited, busy, asks, pops } = await isolate.object("weur").metrics();
  expect([unlimited, await countReported(isolate)]).toEqual([1, 2]);
  expect(busy).toBe(1);
  expect(sum(asks)).toBe(site.network.calls({ from: isolate, method: "ask" }).length);
  // The client table has one entry, and capacity for more.
  expect(pops).toEqual([
    { pop: "LHR", isolates: 1, watchAgeMs: 0, entries: 1, capacity: expect.any(Number) },
  ]);
  expect(pops[0]?.capacity).toBeGreaterThan(1);
});

it.each(["with", "without"])(
  "an isolate %s a connection reports requests from different continents to one hub, so that none counts twice",
  async (connection) => {
    const { site, isolate } = await deployRule(RULE);
    if (connection === "without") {
      site.network.fail(CONNECT);
    }
    for (const continent of ["OC", "AF", "SA"]) {
      await getStatuses(isolate, 5, {
        cf: { colo: undefined, longitude: undefined, continent },
      });
      await site.advance(MINUTE);
    }
    // Without a connection, the isolate asks another hub for the groups.
    const calls = site.network
      .calls({ from: isolate, to: "hub" })
      .filter(({ method }) => method !== "exchangeGroups");
    expect(new Set(calls.map(({ to }) => to.name))).toEqual(new Set(["oc"]));
    expect(await countReported(isolate, "oc")).toBe(15);
  },
);

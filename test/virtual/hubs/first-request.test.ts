/** A new isolate asks its hub and the owners at once, and releases a grant that the hub's frame voids. */
import { expect, it } from "vitest";
import { type Deployment, SECOND } from "../support/deployment.ts";
import { CLIENT_IP, callApi, deployRule, getStatuses } from "../support/single-rule.ts";

const QUOTA = { limit: 3, window: "month" };
const LOGIN = { limit: 3, window: "15m", count: { status: [200] } };
const NETWORK = "203.0.113.0/24";

/** Sends each request to a new isolate, which is evicted a second later. */
async function visit(site: Deployment, count = 1): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) {
    const isolate = site.startIsolate();
    statuses.push((await isolate.fetch("/")).status);
    await site.advance(SECOND);
    isolate.evict();
  }
  return statuses;
}

it.each([QUOTA, LOGIN])("waits for the hub and two owners at once under %j", async (rule) => {
  const second = { match: { path: "/" }, limit: 10, window: "1h" } as const;
  const { site, isolate } = await deployRule(rule, { rules: { second } });
  site.network.slow({ to: "hub" }, 100);
  site.network.slow({ to: "owner" }, 100);
  const since = site.now;
  expect(await getStatuses(isolate, 1)).toEqual([200]);
  // Each round trip takes just over 200 ms.
  expect(site.now - since).toBeLessThan(250);
});

const ORDERS = [QUOTA, LOGIN].flatMap((rule) => (["hub", "owner"] as const).map((to) => ({ rule, to })));

it.each(ORDERS)(
  "does not count a banned request if the $to replies last ($rule.window)",
  async ({ rule, to }) => {
    const { site, isolate } = await deployRule(rule);
    await isolate.limiter.block("api", NETWORK, 10, { confirm: true });
    site.network.slow({ to }, 100);
    expect(await visit(site, 2)).toEqual([429, 429]);
    await site.advance(10 * SECOND);
    expect(await visit(site, 4)).toEqual([200, 200, 200, 429]);
  },
);

it.each(ORDERS)("follows a rule change if the $to replies last ($rule.window)", async ({ rule, to }) => {
  const { site, isolate } = await deployRule(rule);
  const change = (fields: object) =>
    callApi(isolate, "rules/api", { seconds: 600, confirm: true, ...fields });
  site.network.slow({ to }, 100);
  expect(await visit(site)).toEqual([200]);
  await change({ mode: "off" });
  expect(await visit(site)).toEqual([200]);
  await change({ limit: 1 });
  expect(await visit(site)).toEqual([429]);
  await change({ limit: 4 });
  expect(await visit(site, 4)).toEqual([200, 200, 200, 429]);
});

it.each([
  [{}, 2],
  [{ usage: true }, 3],
  [{ warn_at: 0.3 }, 3],
  [{ block_for: "1h" }, 3],
])("under %j, an eviction before the hub's reply leaves %i of 3 requests", async (fields, remaining) => {
  const { site, isolate } = await deployRule({ ...QUOTA, ...fields });
  const heal = site.network.cut({ to: "hub" });
  void isolate.fetch("/").catch(() => {});
  await site.advance(200);
  isolate.evict();
  heal();
  await site.advance(SECOND);
  expect(await site.startIsolate().limiter.peek("api", CLIENT_IP)).toMatchObject({ remaining });
});

it("a banned network's request starts no ban under a temporary block_for", async () => {
  const { site, isolate } = await deployRule({ limit: 3, window: "1m", exact: true });
  await callApi(isolate, "rules/api", { seconds: 3_600, confirm: true, block_for: "30m" });
  expect(await visit(site, 3)).toEqual([200, 200, 200]);
  await isolate.limiter.block("api", NETWORK, 10, { confirm: true });
  expect(await visit(site)).toEqual([429]);
  await site.advance(120 * SECOND);
  expect(await visit(site, 4)).toEqual([200, 200, 200, 429]);
  await site.advance(120 * SECOND);
  expect(await visit(site)).toEqual([429]);
});

it("rejects at once after a new isolate has used the last of the quota", async () => {
  const { site, isolate } = await deployRule({ limit: 1, window: "1h" });
  await isolate.fetch("/", { ip: "192.0.2.1" });
  await site.startIsolate().fetch("/");
  const since = site.now;
  expect(await getStatuses(isolate, 1)).toEqual([429]);
  expect(site.now - since).toBeLessThan(50);
});

it("a banned network's flood costs a new isolate at most 20 calls to owners", async () => {
  const { site, isolate } = await deployRule(LOGIN);
  await isolate.limiter.block("api", NETWORK, "1h", { confirm: true });
  site.network.slow({ to: "hub" }, 100);
  const from = site.startIsolate();
  const responses = await Promise.all(
    Array.from({ length: 100 }, (_, host) => from.fetch("/", { ip: `203.0.113.${host}` })),
  );
  await site.advance(60 * SECOND);
  expect(responses.filter(({ ok }) => ok)).toEqual([]);
  expect(site.network.calls({ from, to: "owner" })).toHaveLength(20);
});

it.each(["hub", "owner"] as const)(
  "a banned request spends no credits if the %s replies last",
  async (to) => {
    const { site, isolate } = await deployRule({ ...QUOTA, limit: 1 });
    await isolate.limiter.topUp("api", CLIENT_IP, 3, { carryOver: true });
    expect(await visit(site, 2)).toEqual([200, 200]);
    await isolate.limiter.block("api", NETWORK, 10, { confirm: true });
    site.network.slow({ to }, 100);
    expect(await visit(site, 2)).toEqual([429, 429]);
    await site.advance(10 * SECOND);
    expect(await isolate.limiter.peek("api", CLIENT_IP)).toMatchObject({ credits: 2, remaining: 2 });
  },
);

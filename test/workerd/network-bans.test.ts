/** Lists, banned networks and linked counters, with real RPC, WebSockets and storage. */

import { env } from "cloudflare:workers";
import { expect, it } from "vitest";
import { RateLimiterClient } from "../../client/index.ts";
import { createBetterAuthStorage } from "../../presets/adapters.ts";
import { createLimiter } from "../../presets/core.ts";
import type { NetworkList } from "../../shared/protocol/network-bans.ts";
import { LEASE_SCHEMA } from "../../shared/protocol/schema.ts";
import { SITE_VERSION } from "../../shared/rules/lists/site-bans.ts";
import { connect, decodeFeedFrame } from "./black-box.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "the token of this test";
const PATIENT = { timeout: 20_000 };
const from = (ip: string): Request =>
  new Request("https://site.example/", { headers: { "CF-Connecting-IP": ip } });
const create = () =>
  createLimiter({
    rules: { networks: { limit: 9, window: "1h", deadline: "10s", exact: true, deny: ["2001:db8::7"] } },
    env: { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() },
  });

it("applies lists and a network's ban to the request of a call", async () => {
  const limiter = create();
  const request = from("2001:db8:1::7");
  expect((await limiter.limit("networks", [from("2001:db8::7"), "ann"])).reason).toBe("denied");
  await limiter.block("networks", "2001:db8:1::/64", "1h", { network: true });
  await expect
    .poll(async () => (await limiter.peek("networks", "ann", { request })).reason, PATIENT)
    .toBe("blocked");
  expect((await limiter.unban("networks", "2001:db8:1::/64", { network: true })).found).toBe(true);
});

it("a new isolate waits for its hub, and rejects its first call from a banned network", async () => {
  await create().block("networks", "198.51.100.0/24", "1h", { network: true });
  const isSuccess = async () => (await create().limit("networks", from("198.51.100.7"))).success;
  // Each attempt is a new limiter's first call. On a slow machine, the hub can miss the 0.6 s.
  await expect.poll(isSuccess, PATIENT).toBe(false);
});

it.each([false, true])("a new isolate whose hub does not reply asks the owner (exact: %s)", async (exact) => {
  const rules = { unlisted: { limit: 100, window: "1h", deadline: "10s", exact } } as const;
  const own = { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() };
  const REGION_HUB = { getByName: () => ({ fetch: () => new Promise(() => {}) }) };
  const limiter = createLimiter({ rules, env: { ...own, REGION_HUB } });
  // Under the exact rule, a call has woken the owner before, and must not have counted.
  expect(await limiter.limit("unlisted", "ann")).toMatchObject({ source: "owner", remaining: 99 });
});

it("resets and bans a client of Better Auth by its IP address", async () => {
  const limiter = create();
  const storage = createBetterAuthStorage(limiter, "networks");
  const visit = async (path: string) =>
    (await storage.consume(`192.0.2.1|${path}`, { window: 900, max: 1 })).allowed;
  expect([await visit("/a"), await visit("/a")]).toEqual([true, false]);
  // The link is stored in the background.
  await expect.poll(() => limiter.reset("networks", "192.0.2.1").then(() => visit("/a")), PATIENT).toBe(true);
  await limiter.block("networks", "192.0.2.1", "1h");
  expect(await visit("/b")).toBe(false);
});

it("imports more networks than one row holds, and undoes the import", { timeout: 120_000 }, async () => {
  const rule = "imported-networks";
  const worker = await freshWorker({
    RULES: { [rule]: createRule({ key: ["header:x-api-key"], missing: "skip", match: { path: "/" } }) },
    ADMIN_TOKEN,
    ORIGIN: { fetch: async () => new Response("ok") },
  });
  const client = new RateLimiterClient({
    url: "https://site.example/_onecount",
    token: ADMIN_TOKEN,
    timeoutMs: 60_000,
    fetch: (url, init) => worker.fetch(new URL(String(url)).pathname, init as never),
  });
  const blocks = Array.from({ length: 1_001 }, (_, index) => ({
    rule,
    key: `10.${index >> 8}.${index & 255}.0/24`,
    until: "forever",
  }));
  const visit = async () => (await worker.fetch("/", { ip: "10.3.232.1" })).status;
  expect(await client.importEntries({ blocks })).toMatchObject({ imported: 1_001 });
  await expect.poll(visit, PATIENT).toBe(429);
  expect(await client.importEntries({ blocks, undo: true })).toMatchObject({ imported: 1_001, notFound: 0 });
  await expect.poll(visit, PATIENT).toBe(200);
});

it("sends only the changes to an isolate that has the list, in another region too", async () => {
  const limiter = create();
  const watch = (query: string) =>
    connect(env.REGION_HUB.getByName("oc"), `/watch?schema=${LEASE_SCHEMA}&${query}`, decodeFeedFrame);
  async function readList(socket: Awaited<ReturnType<typeof watch>>): Promise<NetworkList> {
    return (await socket.next()).networks ?? readList(socket);
  }
  await limiter.block("*", "172.16.0.0/24", "1h", { network: true });
  const current = await watch("networks");
  const whole = await readList(current);

  await limiter.block("*", "172.16.1.0/24", "1h", { network: true });
  await limiter.unban("*", "172.16.0.0/24", { network: true });
  const ban = [SITE_VERSION, "172.16.1.0/24", expect.any(Number)];
  const lift = [SITE_VERSION, "172.16.0.0/24", 0];
  const partial = { id: expect.any(String), isPartial: true };
  expect(await readList(current)).toEqual({ ...partial, bans: [ban] });
  expect(await readList(current)).toEqual({ ...partial, bans: [lift] });

  expect(await readList(await watch(`networks=${whole.id}`))).toEqual({
    ...partial,
    bans: [ban, lift],
  });
  const isAllowed = async (ip: string) => (await limiter.peek("networks", from(ip))).success;
  await expect
    .poll(() => Promise.all(["172.16.0.7", "172.16.1.7"].map(isAllowed)), PATIENT)
    .toEqual([true, false]);
});

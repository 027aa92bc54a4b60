/** An automatic ban that outlasts its window. The tests control the clock, and evict Durable Objects at chosen times. */
import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { KeyHasher } from "../../shared/keys/key.ts";
import { getListTag } from "../../shared/protocol/manual-state.ts";
import { LEASE_SCHEMA } from "../../shared/protocol/schema.ts";
import { ClientAddress } from "../../shared/request/address.ts";
import { getOwnerName } from "../../shared/rules/owner-name.ts";
import { parseRules } from "../../shared/rules/rule.ts";
import { deriveSecret } from "../../worker/engine/secret.ts";
import { connect, decodeFeedFrame } from "./black-box.ts";
import { type FreshWorker, freshWorker } from "./fresh-worker.ts";

const BAN_MS = 30_000;
const IP = "203.0.113.9";
const RULE = {
  name: "penalty",
  limit: 5,
  lease: 0,
  grace: 0,
  window: "2s",
  threshold: 3,
  algorithm: "fixed-window",
  align: "clock",
  block_for: "30s",
  // The clock jumps while lease requests are in flight. With the automatic deadline, that would count as an outage.
  deadline: "10s",
};

/** Creates four isolates of one deployment, and returns them with the owner of the test's client. */
async function createDeployment() {
  const KEY_SECRET = crypto.randomUUID();
  const isolates = await Promise.all(
    [1, 2, 3, 4].map(() => freshWorker({ RULES: [RULE], KEY_SECRET, KEY_DISPLAY: "plain" })),
  );
  const parsed = parseRules([RULE]);
  const rule = parsed.ok ? parsed.rules[0] : undefined;
  if (rule === undefined) throw new Error("the rule is invalid");
  const hasher = new KeyHasher(await deriveSecret("keys", KEY_SECRET), rule.version);
  const key = hasher.hash(new ClientAddress().read(IP));
  const owner = env.KEY_OWNER.getByName(getOwnerName(rule, key));
  /** Returns the end of the client's ban, according to the owner. */
  const getBlockedUntil = async () => (await owner.inspect())[0]?.blockedUntil;
  return { isolates, owner, getBlockedUntil, rule, key };
}

const fetchStatuses = (isolates: readonly FreshWorker[]): Promise<number[]> =>
  Promise.all(isolates.map(async (isolate) => (await isolate.fetch("/", { ip: IP })).status));

/** Sends requests to each isolate until it rejects one. */
async function exhaust(isolates: readonly FreshWorker[]): Promise<void> {
  for (const isolate of isolates) while ((await isolate.fetch("/", { ip: IP })).status !== 429);
}

const realNow = Date.now;
let now = realNow;
/** Sets the clock, which then keeps running. */
function setClock(to: number): void {
  const ahead = to - realNow();
  now = () => realNow() + ahead;
}

beforeEach(() => {
  // Start early in a window, so that all requests before the ban fall into that window.
  setClock(Math.ceil(realNow() / 2_000) * 2_000 + 300);
  vi.spyOn(Date, "now").mockImplementation(() => now());
});

describe("block_for = 30s on a window of 2 s", () => {
  it("bans the client in four isolates for the full 30 s, across two owner restarts and a hub restart", async () => {
    const { isolates, owner, getBlockedUntil } = await createDeployment();
    const startedAt = Date.now();
    await exhaust(isolates);
    const end = (await getBlockedUntil()) ?? 0;
    expect(end).toBeGreaterThanOrEqual(startedAt + BAN_MS);
    const countOwnerCalls = () => isolates.reduce((sum, isolate) => sum + isolate.ownerCalls(), 0);
    const callsBefore = countOwnerCalls();
    for (let second = 1; second < 30; second += 1) {
      setClock(end - BAN_MS + 1_000 * second);
      if (second === 7 || second === 19) await evictDurableObject(owner);
      if (second === 13) await evictDurableObject(env.REGION_HUB.getByName("enam"), { webSockets: "close" });
      if (second % 5 === 0) await runDurableObjectAlarm(owner);
      expect([second, await fetchStatuses(isolates)]).toEqual([second, [429, 429, 429, 429]]);
      if (second % 7 === 0) expect([second, await getBlockedUntil()]).toEqual([second, end]);
    }
    // An occasional report confirms the ban. Rejections themselves cause no calls to the owner.
    expect(countOwnerCalls() - callsBefore).toBeLessThan(4 * 30);
    now = () => end - 1;
    expect(await fetchStatuses(isolates)).toEqual([429, 429, 429, 429]);
    // Isolates receive the ban as a duration, so it ends later there by the latency of the message.
    setClock(end + 500);
    expect(await fetchStatuses(isolates)).toEqual([200, 200, 200, 200]);
  });

  it("tells an isolate of the ban, although the hub has hibernated since", async () => {
    const { isolates, rule, key } = await createDeployment();
    const hub = env.REGION_HUB.getByName("apac");
    await exhaust(isolates.slice(0, 1));
    const hasBan = async () =>
      (await hub.claims([rule.version], 1_000)).some((claim) => claim.key === key && claim.penaltyUntil);
    await vi.waitUntil(hasBan, { timeout: 10_000 });
    await evictDurableObject(hub);
    const { next, socket } = await connect(hub, `/watch?schema=${LEASE_SCHEMA}&listed=`, decodeFeedFrame);
    expect((await next()).listed?.tags).toContain(getListTag(key));
    socket.close();
  });

  it("starts a new ban at the first rejection after the previous ban has ended, and not before", async () => {
    const { isolates, getBlockedUntil } = await createDeployment();
    const [isolate] = isolates;
    if (isolate === undefined) throw new Error("no isolate");
    await exhaust([isolate]);
    const first = (await getBlockedUntil()) ?? 0;
    now = () => first - 1;
    expect((await isolate.fetch("/", { ip: IP })).status).toBe(429);
    setClock(first + 500);
    const startedAt = Date.now();
    await exhaust([isolate]);
    expect(await getBlockedUntil()).toBeGreaterThanOrEqual(startedAt + BAN_MS);
  });

  it("keeps the row until the ban has ended, then deletes everything", async () => {
    const { isolates, owner, getBlockedUntil } = await createDeployment();
    await exhaust(isolates.slice(0, 1));
    const end = (await getBlockedUntil()) ?? 0;
    const countRows = () => runInDurableObject(owner, (_owner, state) => [...state.storage.kv.list()].length);
    for (const at of [end - 20_000, end - 1, end]) {
      now = () => at;
      await runDurableObjectAlarm(owner);
      expect([at - end, await countRows()]).toEqual([at - end, 1]);
    }
    // After two more windows and the allowed clock skew, no isolate remembers the ban.
    setClock(end + 2 * 2_000 + 2_000);
    await runDurableObjectAlarm(owner);
    expect(await countRows()).toBe(0);
    expect(await runInDurableObject(owner, (_owner, state) => state.storage.getAlarm())).toBeNull();
  });
});

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { beforeEach, expect, it, vi } from "vitest";
import { awaitWithFakeClock } from "./advance-clock.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

/** Returns the number of open sockets at the hub that serves requests without a location. */
const countSockets = (): Promise<number> =>
  runInDurableObject(
    env.REGION_HUB.getByName("enam"),
    (_hub, state) => state.getWebSockets().filter((socket) => socket.readyState === WebSocket.OPEN).length,
  );

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout"] });
});

it("a hub connection closes itself after 26 to 28 s, before the platform would cancel it", async () => {
  const worker = await freshWorker({ RULES: [createRule()] });
  await worker.fetch("/");
  await vi.waitUntil(async () => (await countSockets()) === 1);
  await vi.advanceTimersByTimeAsync(25_000);
  expect(await countSockets()).toBe(1);
  await vi.advanceTimersByTimeAsync(3_000);
  await awaitWithFakeClock(worker.settle());
  expect(await countSockets()).toBe(0);
});

it("later requests open exactly one new connection", async () => {
  let opened = 0;
  const REGION_HUB = {
    getByName(name: string) {
      const hub = env.REGION_HUB.getByName(name);
      return {
        report: (frame: Uint8Array) => hub.report(frame),
        fetch: (url: string, init: RequestInit) => {
          opened += 1;
          return hub.fetch(url, init);
        },
      };
    },
  };
  const worker = await freshWorker({ RULES: [createRule()], REGION_HUB });
  await worker.fetch("/");
  await vi.waitUntil(async () => (await countSockets()) === 1);
  await vi.advanceTimersByTimeAsync(28_000);
  await awaitWithFakeClock(worker.settle());
  expect(await countSockets()).toBe(0);
  const before = opened;
  // A low-traffic isolate connects only on every fifth request.
  await awaitWithFakeClock(Promise.all(Array.from({ length: 12 }, () => worker.fetch("/"))));
  await vi.waitUntil(async () => (await countSockets()) === 1);
  expect(opened - before).toBe(1);
  await vi.advanceTimersByTimeAsync(28_000);
  await awaitWithFakeClock(worker.settle());
});

it("under steady traffic, the next connection opens before the current one closes, and no report is lost", async () => {
  const worker = await freshWorker({ RULES: [createRule({ name: "successor" })] });
  const requests = 60;
  for (let second = 0; second < requests; second += 1) {
    const before = worker.hubCalls();
    await worker.fetch("/", { ip: `192.0.2.${second}` });
    const open = before === 0 ? 1 : 2;
    if (worker.hubCalls() > before) await vi.waitUntil(async () => (await countSockets()) === open);
    await vi.advanceTimersByTimeAsync(1_000);
    expect(await countSockets()).toBeGreaterThan(0);
  }
  await vi.advanceTimersByTimeAsync(28_000);
  await awaitWithFakeClock(worker.settle());
  expect(await countSockets()).toBe(0);
  expect(worker.hubCalls()).toBe(3);
  const { rules } = await env.REGION_HUB.getByName("enam").metrics();
  const counts = rules.find(({ name }) => name === "successor")?.counts ?? [];
  expect(counts.reduce((sum, count) => sum + count, 0)).toBe(requests);
});

it("after the hub drops the connection, the owner has to confirm a cached rejection", async () => {
  const worker = await freshWorker({ RULES: [createRule({ limit: 1, threshold: 1 })] });
  const getStatus = async () => (await awaitWithFakeClock(worker.fetch("/"))).status;
  expect([await getStatus(), await getStatus()]).toEqual([200, 429]);
  let before = 0;
  const isRejectedFromMemory = async () => {
    before = worker.ownerCalls();
    return (await getStatus()) === 429 && (await countSockets()) === 1 && worker.ownerCalls() === before;
  };
  await vi.waitUntil(isRejectedFromMemory, { timeout: 30_000 });

  // The isolate cannot reconnect, and the cached rejection cannot expire, while the clock stands still.
  await runInDurableObject(env.REGION_HUB.getByName("enam"), (_hub, state) => {
    for (const socket of state.getWebSockets()) socket.close(1011, "restart");
  });
  for (let tries = 0; tries < 100 && worker.ownerCalls() === before; tries += 1) {
    await countSockets();
    void worker.fetch("/");
  }
  expect(worker.ownerCalls()).toBeGreaterThan(before);
  await vi.advanceTimersByTimeAsync(60_000);
  await awaitWithFakeClock(worker.settle());
});

it("an unreachable hub is retried with exponential backoff, and requests still get their responses", async () => {
  const REGION_HUB = {
    calls: 0,
    getByName() {
      this.calls += 1;
      return { fetch: () => Promise.reject(new Error("no hub")) };
    },
  };
  const worker = await freshWorker({ RULES: [createRule()], REGION_HUB });
  expect((await worker.fetch("/")).status).toBe(200);
  await vi.advanceTimersByTimeAsync(1_500);
  const early = REGION_HUB.calls;
  // The delays are at most 0.5, 1, 2, 4, 5, 5 s and so on, and at least half of that.
  expect([2, 3, 4]).toContain(early);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(REGION_HUB.calls - early).toBeLessThanOrEqual(6);
  await vi.advanceTimersByTimeAsync(20_000);
  await awaitWithFakeClock(worker.settle());
});

/** Calls to a third-party API wait for a slot in a queue, so that they never exceed the provider's own rate limit. */

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, it } from "vitest";
import { type Denied, RateLimiterClient } from "../../client/index.ts";
import { LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { cases } from "../length.ts";
import { until } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const WINDOW_MS = 4_000;
const CALLS = cases(300);
/** Each window allows a third of the calls. */
const LIMIT = CALLS / 3;
const cluster = await ownCluster({
  rules: [
    { name: "provider", match: { path: "/none" }, limit: LIMIT, window: `${WINDOW_MS}ms`, threshold: 1 },
    { name: "lagging", match: { path: "/none" }, limit: 1, window: "1s", threshold: 1 },
    { name: "jobs", match: { path: "/none" }, limit: 2, algorithm: "concurrent", hold_max: "1h" },
    { name: "large-jobs", match: { path: "/none" }, limit: 3, algorithm: "concurrent", hold_max: "1h" },
  ],
  distance: 0.2,
});
/** The time at which each call reached the provider. */
const arrivals: number[] = [];
const provider = createServer((_request, response) => {
  arrivals.push(performance.now());
  setTimeout(() => response.end("done"), 50 * Math.random());
});
await new Promise<void>((resolve) => provider.listen(0, "127.0.0.1", resolve));
afterAll(() => {
  provider.close();
});

const createClient = (index: number): RateLimiterClient => {
  const { url } = cluster.pops[index % cluster.pops.length] as { url: string };
  return new RateLimiterClient({ url: `${url}/_onecount`, token: LOCAL_TOKEN, timeoutMs: 5_000 });
};

it(`${CALLS} calls from four POPs are paced to ${LIMIT} per 4 s, across a restart of the owner`, async () => {
  const { port } = provider.address() as AddressInfo;
  let isKilled = false;
  const call = async (index: number): Promise<void> => {
    const limiter = createClient(index);
    const slot = await limiter.acquire({ rule: "provider", key: "all", waitMs: 60_000 });
    if (slot.kind !== "admitted") throw new Error(JSON.stringify(slot));
    await (await fetch(`http://127.0.0.1:${port}/`)).text();
    const settled = await limiter.settle(slot.receipt ?? "");
    if (settled.kind !== "failed" || !isKilled) expect(settled).toEqual({ kind: "settled", isFound: true });
    // A restart of the owner may lose its reply. The caller then retries, and the slot may be settled already.
    else
      await until("a settlement", async () => (await limiter.settle(slot.receipt ?? "")).kind === "settled");
  };
  const killed = pause(1.2 * WINDOW_MS).then(() => {
    isKilled = true;
    return cluster.fault({ kill: "owner", rule: "provider", key: "key=all" });
  });
  const calls: Promise<void>[] = [];
  for (let index = 0; index < CALLS; index += 1) {
    calls.push(call(index));
    await pause(10);
  }
  await Promise.all([...calls, killed]);
  arrivals.sort((a, b) => a - b);
  const countInWindow = (from: number) => arrivals.filter((at) => at >= from && at < from + WINDOW_MS).length;
  expect(arrivals).toHaveLength(CALLS);
  // Whether a window is filled depends on the machine's speed. test/unit/shared/owner/slot-queue.test.ts checks that in virtual time.
  expect(Math.max(...arrivals.map(countInWindow))).toBeLessThanOrEqual(LIMIT);
});

it("a concurrency limit queues further jobs, and a job that retries with its ticket keeps its position", async () => {
  const [one, two, three] = [createClient(0), createClient(1), createClient(2)];
  const job = { rule: "jobs", key: "exports" };
  const [first, second] = [await one.acquire(job), await two.acquire(job)];
  if (first.kind !== "admitted" || second.kind !== "admitted") throw new Error("expected two free slots");
  const waited = (await three.acquire({ ...job, waitMs: 200 })) as Denied;
  expect(waited).toMatchObject({ kind: "denied", ticket: expect.any(String) });
  const fourth = createClient(3).acquire({ ...job, waitMs: 20_000 });
  // The third job retries with its ticket, so it stays ahead of the fourth.
  const again = three.acquire({ ...job, waitMs: 20_000, ticket: waited.ticket ?? "" });
  await one.settle(first.receipt ?? "");
  expect((await again).kind).toBe("admitted");
  await two.settle(second.receipt ?? "");
  expect((await fourth).kind).toBe("admitted");
});

it("two queued jobs keep their order across a restart of the owner, although the later one polls first", async () => {
  const client = { rule: "large-jobs", key: "exports" };
  const job = { ...client, cost: 2 };
  const running = await createClient(0).acquire(job);
  if (running.kind !== "admitted") throw new Error(JSON.stringify(running));
  const poll = async (index: number, ticket?: string): Promise<string> => {
    const request = { ...job, waitMs: 200, ...(ticket !== undefined && { ticket }) };
    return until("a ticket", async () => ((await createClient(index).acquire(request)) as Denied).ticket);
  };
  const earlier = await poll(1);
  const later = await poll(2);
  await cluster.fault({ kill: "owner", rule: "large-jobs", key: "key=exports" });
  await poll(2, later);

  const served: string[] = [];
  const run = async (index: number, ticket: string): Promise<void> => {
    const slot = await createClient(index).acquire({ ...job, waitMs: 60_000, ticket });
    if (slot.kind !== "admitted") throw new Error(JSON.stringify(slot));
    served.push(ticket);
    await createClient(index).settle(slot.receipt ?? "");
  };
  // One unit is free, but not while a connected job waits for it.
  const peek = async (): Promise<string> => (await createClient(3).peek(client)).kind;
  await until("no job to be connected", async () => (await peek()) === "admitted");
  const first = run(1, earlier);
  await until("the earlier job to be connected", async () => (await peek()) === "denied");
  const second = run(2, later);
  await poll(2, later);
  await createClient(0).settle(running.receipt ?? "");
  await Promise.all([first, second]);
  expect(served).toEqual([earlier, later]);
});

it("an owner whose clock lags does not date a charge before the call that it counts", async () => {
  const LAG_MS = 2_500;
  const limiter = createClient(0);
  const slot = await limiter.acquire({ rule: "lagging", key: "all" });
  if (slot.kind !== "admitted") throw new Error(JSON.stringify(slot));
  await cluster.fault({ skewMs: LAG_MS, pop: cluster.pops[0]?.name ?? "" });
  const calledAt = Date.now() + LAG_MS;
  await limiter.settle(slot.receipt ?? "");
  await cluster.fault({ heal: true });
  const next = await limiter.acquire({ rule: "lagging", key: "all", waitMs: 60_000 });
  expect(next.kind).toBe("admitted");
  expect(Date.now()).toBeGreaterThanOrEqual(calledAt + 1_000);
});

/** Calls to a third-party API wait for a slot in a queue, so that they never exceed the provider's own rate limit. */
import { expect, it } from "vitest";
import type { Denied, RateLimiterClient } from "../../../client/index.ts";
import { cases } from "../../length.ts";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, createApiClient, getInTurn } from "../support/requests.ts";

const WINDOW_MS = 4_000;
const CALLS = cases(300);
/** Each window allows a third of the calls. */
const LIMIT = CALLS / 3;
const JOB = { rule: "jobs", key: "all" };

async function start(jobs: Rules[string]) {
  const site = await deploy({ rules: { jobs }, env: { ADMIN_TOKEN } });
  const clients = site.startIsolates(4).map(createApiClient);
  return { site, getClient: (index: number) => getInTurn(clients, index) };
}

/** Waits for a slot, and returns its receipt. */
async function acquire(client: RateLimiterClient, fields: object = {}): Promise<string> {
  const slot = await client.acquire({ ...JOB, waitMs: MINUTE, ...fields });
  if (slot.kind !== "admitted") {
    throw new Error(JSON.stringify(slot));
  }
  return slot.receipt ?? "";
}

/** Waits in vain for a moment, and returns the ticket. */
async function poll(client: RateLimiterClient, fields: object = {}): Promise<string> {
  const result = await client.acquire({ ...JOB, waitMs: 200, ...fields });
  expect(result).toMatchObject({ kind: "denied", ticket: expect.any(String) });
  return (result as Denied).ticket ?? "";
}

it(`${CALLS} calls from four POPs are paced to ${LIMIT} per 4 s, across a restart of the owner`, async () => {
  const { site, getClient } = await start({ limit: LIMIT, window: "4s", threshold: 1 });
  /** The time at which each call reached the provider. */
  const arrivals: number[] = [];
  let hasRestarted = false;
  const calls = Array.from({ length: CALLS }, async (_, index) => {
    await site.advance(10 * index);
    const receipt = await acquire(getClient(index));
    arrivals.push(site.now);
    await site.advance((index * 17) % 50);
    const settled = await getClient(index).settle(receipt);
    // A restart of the owner may lose its reply. The caller then retries, and the slot may be settled already.
    if (settled.kind === "failed" && hasRestarted) {
      expect((await getClient(index).settle(receipt)).kind).toBe("settled");
    } else {
      expect(settled).toEqual({ kind: "settled", isFound: true });
    }
  });
  await site.advance(1.2 * WINDOW_MS);
  hasRestarted = true;
  site.resetObjects("owner");
  await Promise.all(calls);
  const countInWindow = (from: number) => arrivals.filter((at) => at >= from && at < from + WINDOW_MS).length;
  expect(Math.max(...arrivals.map(countInWindow))).toBe(LIMIT);
});

it("a concurrency limit queues further jobs, and a job that retries with its ticket keeps its position", async () => {
  const { site, getClient } = await start({ limit: 2, algorithm: "concurrent", hold_max: "1h" });
  const [first, second] = [await acquire(getClient(0)), await acquire(getClient(1))];
  const ticket = await poll(getClient(2));
  const fourth = acquire(getClient(3));
  await site.advance(SECOND / 2);
  const third = acquire(getClient(2), { ticket });
  await site.advance(SECOND / 2);
  await getClient(0).settle(first);
  expect(await Promise.race([third.then(() => "third"), fourth.then(() => "fourth")])).toBe("third");
  await getClient(1).settle(second);
  await fourth;
});

it("two queued jobs keep their order across a restart of the owner, although the later one polls first", async () => {
  const { site, getClient } = await start({ limit: 3, algorithm: "concurrent", hold_max: "1h" });
  const cost = 2;
  const running = await acquire(getClient(0), { cost });
  const [earlier, later] = [await poll(getClient(1), { cost }), await poll(getClient(2), { cost })];
  site.resetObjects("owner");
  await poll(getClient(2), { cost, ticket: later });

  const served: string[] = [];
  const run = async (index: number, ticket: string): Promise<void> => {
    const receipt = await acquire(getClient(index), { cost, ticket });
    served.push(ticket);
    await getClient(index).settle(receipt);
  };
  // One unit is free, but not while a connected job waits for it.
  await site.advance(3 * SECOND);
  expect((await getClient(3).peek(JOB)).kind).toBe("admitted");
  const jobs = [run(1, earlier), run(2, later)];
  await site.advance(SECOND);
  expect((await getClient(3).peek(JOB)).kind).toBe("denied");
  await poll(getClient(2), { cost, ticket: later });
  await getClient(0).settle(running);
  await Promise.all(jobs);
  expect(served).toEqual([earlier, later]);
});

it("an owner whose clock lags does not date a charge before the call that it counts", async () => {
  const LAG_MS = 2_500;
  const { site, getClient } = await start({ limit: 1, window: "1s", threshold: 1 });
  const receipt = await acquire(getClient(0));
  const calledAt = site.now + LAG_MS;
  await createApiClient(site.startIsolate("LHR", { clockOffsetMs: LAG_MS })).settle(receipt);
  await acquire(getClient(0));
  expect(site.now).toBeGreaterThanOrEqual(calledAt + SECOND);
});

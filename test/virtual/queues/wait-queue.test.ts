/** The wait queue of `over = "wait"`. */
import { expect, it } from "vitest";
import { decodeCommand } from "../../../shared/protocol/command-schema.ts";
import { isFull } from "../../length.ts";
import { deploy, type Rules, SECOND } from "../support/deployment.ts";
import type { RequestOptions } from "../support/isolate.ts";
import { CLIENT_IP } from "../support/single-rule.ts";

const OTHER_CLIENT = { ip: "198.51.100.7" };

/** Starts isolates in one POP, so that requests reach the owner in the order of their arrival. */
async function deployQueue(isolateCount: number, fields: object = {}, otherRules: Rules = {}) {
  const delivered: { readonly id: number; readonly at: number }[] = [];
  /** The statuses of all responses, including those that no client waits for. */
  const statuses: number[] = [];
  const site = await deploy({
    rules: {
      hooks: { match: { path: "/**" }, limit: 5, window: "1s", over: "wait", ...fields },
      ...otherRules,
    },
    worker({ createLimiter, rules, now }) {
      const limiter = createLimiter({ rules });
      const app = limiter.protect(async (request) => {
        delivered.push({ id: Number(await request.text()), at: now() });
        return new Response("taken");
      });
      async function fetch(request: Request, env: object, ctx: ExecutionContext): Promise<Response> {
        const response = await app.fetch(request as never, env, ctx);
        statuses.push(response.status);
        return response;
      }
      return { limiter, fetch };
    },
  });
  const isolate = site.startIsolate();
  const isolates = [isolate, ...Array.from({ length: isolateCount - 1 }, () => site.startIsolate())];
  const listTickets = (kind: "acquire" | "settle"): Set<string> =>
    new Set(
      site.network.calls({ method: "command" }).flatMap(({ args }) => {
        const command = decodeCommand(args[0] as Uint8Array);
        return command.ok && command.value.action.kind === kind ? [command.value.action.ticket] : [];
      }),
    );
  return {
    site,
    isolate,
    delivered,
    statuses,
    listTickets,
    listDelivered: () => delivered.map(({ id }) => id),
    countStatus: (wanted: number) => statuses.filter((status) => status === wanted).length,
    post: (id: number, options?: RequestOptions) =>
      (isolates[id % isolateCount] ?? isolate).fetch("/", { method: "POST", body: `${id}`, ...options }),
    /** Delays the next command on its way to the owner, or its reply on the way back. */
    delayCommand: (part: string, ms: number) =>
      site.network.inject({ method: "command", times: 1 }, () =>
        part === "reply" ? { replyDelayMs: ms } : { delayMs: ms },
      ),
  };
}

it("30 webhooks in 2 s at four isolates, under 5 per second, are delivered in order as soon as quota is available", async () => {
  const { site, post, delivered, listDelivered } = await deployQueue(4);
  const ids = Array.from({ length: 30 }, (_, id) => id);
  const responses = await Promise.all(ids.map((id) => site.advance(66 * id).then(() => post(id))));
  expect(listDelivered()).toEqual(ids);
  const gaps = delivered.slice(5).map(({ at }, index) => at - (delivered[index]?.at ?? 0));
  // The tolerance is the time of two calls to the owner.
  expect(gaps.filter((ms) => Math.abs(ms - SECOND) > 40)).toEqual([]);
  expect(responses.at(-1)?.headers.get("RateLimit")).toMatch(/^"hooks";r=0;/);
});

it.each([
  ["request", 1],
  ["reply", 2],
])("a request keeps its position in the queue if the acquire %s is delayed", async (part, limit) => {
  const { site, post, listDelivered, delayCommand } = await deployQueue(1, { limit });
  await Promise.all(Array.from({ length: limit }, () => post(0)));
  delayCommand(part, 100);
  await Promise.all([post(1), site.advance(50).then(() => post(2))]);
  expect(listDelivered().slice(limit)).toEqual([1, 2]);
});

const FLOOD = isFull ? 10_000 : 300;

it(`of ${FLOOD} concurrent requests, 50 are queued and the excess gets 429 immediately, while another client is allowed`, async () => {
  const { site, post, listTickets, countStatus } = await deployQueue(2);
  const all = Promise.all(Array.from({ length: FLOOD }, (_, id) => post(id)));
  await site.advance(500);
  expect((await post(0, OTHER_CLIENT)).status).toBe(200);
  expect([countStatus(200), countStatus(429)]).toEqual([5 + 1, FLOOD - 55]);
  // No isolate requests more slots than the queue has.
  expect(listTickets("acquire").size).toBeLessThanOrEqual(2 * 50);
  await site.advance(SECOND);
  expect(countStatus(200)).toBe(11);
  await all;
});

it("a request that cannot be allowed within wait_max is not queued", async () => {
  const { post, listTickets } = await deployQueue(1, { limit: 1, window: "2s", wait_max: "1s" });
  expect([(await post(0)).status, (await post(1)).status, listTickets("acquire").size]).toEqual([
    200, 429, 0,
  ]);
});

it("a request that times out releases its slot", async () => {
  const { isolate, post, statuses, listTickets } = await deployQueue(1, {
    limit: 1,
    window: "2s",
    wait_max: "2100ms",
  });
  await Promise.all([0, 1, 2].map((id) => post(id)));
  expect(statuses.toSorted()).toEqual([200, 200, 429]);
  await isolate.drain();
  expect(listTickets("acquire").size).toBe(2);
  expect(listTickets("settle")).toEqual(listTickets("acquire"));
});

it("a reservation is released if another rule rejects the queued request", async () => {
  const address = { match: { path: "/**" }, limit: 1, window: "1h", threshold: 1, lease: 0 } as const;
  const { site, post, listTickets } = await deployQueue(1, { key: ["all"], limit: 1 }, { address });
  await post(0);
  expect(await (await post(1)).json()).toMatchObject({ "violated-policies": ["address"] });
  expect(listTickets("acquire").size).toBe(1);
  const since = site.now;
  expect((await post(2, OTHER_CLIENT)).status).toBe(200);
  expect(site.now - since).toBeLessThan(200);
});

/** The queue has one slot, and quota becomes available in a second. */
async function deployFullQueue(isolateCount: number) {
  const queue = await deployQueue(isolateCount, { limit: 1, window: "1m", wait_max: "20s" });
  await queue.post(0);
  await queue.site.advance(59 * SECOND);
  async function disconnectAfter(ms: number): Promise<void> {
    const client = new AbortController();
    const abandoned = queue.post(1, { signal: client.signal });
    await queue.site.advance(ms);
    expect(queue.listTickets("acquire").size).toBe(1);
    client.abort();
    await expect(abandoned).rejects.toThrow("aborted");
  }
  return { ...queue, disconnectAfter };
}

it.each([
  ["the isolate", 1],
  ["the owner", 2],
])(
  "a disconnect frees the queue slot in %s, charges nothing and skips the handler",
  async (_, isolateCount) => {
    const { site, isolate, post, statuses, listDelivered, disconnectAfter } =
      await deployFullQueue(isolateCount);
    await disconnectAfter(200);
    await site.advance(100);
    expect(statuses).toEqual([200, 429]);
    expect((await post(2)).status).toBe(200);
    await site.advance(SECOND);
    expect(listDelivered()).toEqual([0, 2]);
    expect(await isolate.service.inspect("hooks", CLIENT_IP)).toMatchObject([{ count: 1 }]);
  },
);

it.each(["request", "reply"])(
  "a reservation is released if the client disconnects while the acquire %s is in flight",
  async (part) => {
    const { site, isolate, listDelivered, delayCommand, disconnectAfter } = await deployFullQueue(1);
    delayCommand(part, 400);
    await disconnectAfter(part === "reply" ? 1_200 : 200);
    await site.advance(2 * SECOND);
    expect(await isolate.service.inspect("hooks", CLIENT_IP)).toMatchObject([{ count: 0 }]);
    expect(listDelivered()).toEqual([0]);
  },
);

it("a request whose client has already disconnected is not queued", async () => {
  const { isolate, listTickets } = await deployFullQueue(1);
  const request = isolate.createRequest("/", { signal: AbortSignal.abort() });
  const { status } = await isolate.run(({ fetch }, ctx) => fetch(request, isolate.env, ctx));
  expect([status, listTickets("acquire").size]).toEqual([429, 0]);
});

it.each([
  ["a token bucket", { algorithm: "token-bucket", limit: 60, burst: 2, window: "1m" }, 0],
  ["a sliding window", { limit: 60, window: "1m" }, 60],
])(
  "under %s of 60 per minute, a request that cannot get its slot in 6 s is rejected at once",
  async (_, fields, earlier) => {
    const { site, post } = await deployQueue(3, { ...fields, wait_max: "6s", exact: true });
    // These requests leave the window one second apart.
    const start = site.now;
    for (let sent = 0; sent < earlier; sent += 1) {
      await site.advanceTo(start + sent * SECOND).then(() => post(0));
    }

    const results = await Promise.all(
      Array.from({ length: 24 }, async (_, index) => {
        await site.advance(10 * index);
        const sentAt = site.now;
        return { status: (await post(index)).status, isSlow: site.now - sentAt > SECOND };
      }),
    );

    expect(results.filter(({ status }) => status === 200).length).toBeGreaterThanOrEqual(earlier ? 6 : 7);
    expect(results.filter(({ status, isSlow }) => status === 429 && isSlow).length).toBeLessThanOrEqual(2);
  },
);

it("a token bucket queues an expensive request behind cheap ones if all of them fit in time", async () => {
  const cost = { by: "header:x-cost", max: 5 };
  const { site, post } = await deployQueue(1, {
    algorithm: "token-bucket",
    limit: 60,
    burst: 5,
    window: "1m",
    cost,
  });
  const statuses = [5, 1, 1, 1, 5].map(async (units, index) => {
    await site.advance(300 * index);
    return (await post(index, { headers: { "x-cost": `${units}` } })).status;
  });
  expect(await Promise.all(statuses)).toEqual(Array(5).fill(200));
});

/** Returns a queue whose bucket is empty, and refills 10 units within `wait_max`. */
async function deployEmptyBucket() {
  const queue = await deployQueue(1, {
    algorithm: "token-bucket",
    limit: 60,
    window: "1m",
    burst: 10,
    cost: { by: "header:x-cost", max: 10 },
  });
  async function send(afterMs: number, cost: number): Promise<number> {
    await queue.site.advance(afterMs);
    return (await queue.post(0, { headers: { "x-cost": `${cost}` } })).status;
  }

  await send(0, 10);
  await queue.site.advance(100);
  return { ...queue, send };
}

it("queues cheap requests after an expensive one that cannot be served in time", async () => {
  const { send } = await deployEmptyBucket();
  const statuses = await Promise.all([send(0, 4), send(1, 8), send(100, 1), send(200, 1)]);
  expect(statuses).toEqual([200, 429, 200, 200]);
});

it("does not call the owner for requests that cost as much as one that it has just refused", async () => {
  const { send, listTickets } = await deployEmptyBucket();
  const before = listTickets("acquire").size;
  const flood = Array.from({ length: 50 }, (_, index) => send(100 + 2 * index, 8 + (index % 3)));

  const [first, ...others] = await Promise.all([send(0, 4), send(1, 8), ...flood]);
  expect([first, new Set(others)]).toEqual([200, new Set([429])]);
  expect(listTickets("acquire").size - before).toBe(2);
});

it("a client that keeps lowering its cost does not flood the queue, and another client is still served", async () => {
  const { site, post, listTickets } = await deployQueue(1, {
    algorithm: "token-bucket",
    limit: 6_000,
    window: "1m",
    burst: 1_000,
    cost: { by: "header:x-cost", max: 1_000 },
  });
  async function send(afterMs: number, cost: number, options?: RequestOptions): Promise<number> {
    await site.advance(afterMs);
    return (await post(0, { ...options, headers: { "x-cost": `${cost}` } })).status;
  }
  await Promise.all([send(0, 1_000), send(0, 1_000, OTHER_CLIENT)]);
  await site.advance(100);
  const before = listTickets("acquire").size;

  // The first request takes most of what refills within `wait_max`, so the owner refuses the rest.
  const falling = Array.from({ length: 500 }, (_, index) => send(100 + index, 900 - index));
  const [first, bystander, ...others] = await Promise.all([
    send(0, 900),
    send(300, 100, OTHER_CLIENT),
    ...falling,
  ]);

  expect([first, bystander, new Set(others)]).toEqual([200, 200, new Set([429])]);
  // Only the two served requests and the first refused one have asked for a slot.
  expect(listTickets("acquire").size - before).toBe(3);
});

/** Clients that disconnect once the handler has started. test/cluster/handler-disconnects.test.ts has real sockets. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, type Rules, type Scope, SECOND } from "../support/deployment.ts";

const IP = "203.0.113.1";
const rules: Rules = {
  exports: { match: { path: "/export" }, algorithm: "concurrent", limit: 1, hold_max: "1h" },
  mail: { match: { path: "/mail" }, limit: 1, window: "month", count: { status: "2xx" } },
  tokens: {
    match: { path: "/tokens" },
    limit: 100,
    usage: true,
    window: "month",
    cost: { by: "response-header:x-tokens", hold: 10, max: 50 },
  },
};

async function start<Worker extends object>(worker: (scope: Scope) => Worker) {
  const site = await deploy({ worker });
  const isolate = site.startIsolate();
  async function abandon(target: string, afterMs = SECOND): Promise<void> {
    const client = new AbortController();
    const pending = isolate.fetch(target, { signal: client.signal }).catch(() => undefined);
    await site.advance(afterMs);
    client.abort();
    await pending;
  }
  const observer = site.startIsolate("LHR", {
    worker: ({ createLimiter }) => ({ limiter: createLimiter({ rules }) }),
  });
  return { site, isolate, abandon, limiter: observer.limiter };
}

describe.each(["createLimiter", "connectLimiter"])("with %s", (setup) => {
  function createWorker({ createLimiter, load, sleep }: Scope) {
    const { connectLimiter, serveLimiter } = load("service");
    const embedded = createLimiter({ rules });
    const Entrypoint = serveLimiter(embedded);
    const app = (setup === "createLimiter" ? embedded : connectLimiter()).protect(
      async ({ url }: Request) => {
        await sleep(Number(new URL(url).searchParams.get("seconds")) * SECOND);
        return new Response("done", { headers: { "x-tokens": "30" } });
      },
    );
    return {
      fetch: (request: Request, env: object, ctx: object) =>
        app.fetch(
          request as never,
          { ...env, LIMITER: new Entrypoint(ctx as never, env as never) },
          ctx as never,
        ),
    };
  }

  it.each([SECOND, 3 * MINUTE])(
    "a slot is held until Cloudflare cancels the handler, if the client leaves after %i ms",
    async (afterMs) => {
      const { site, isolate, abandon } = await start(createWorker);
      await abandon("/export?seconds=900", afterMs);
      await site.advance(20 * SECOND);
      expect((await isolate.fetch("/export")).status).toBe(429);
      await site.advance(10 * SECOND);
      expect((await site.startIsolate().fetch("/export")).status).toBe(200);
    },
  );

  it("a Durable Object, which is not cancelled, holds the slot until its handler ends", async () => {
    const { site, isolate } = await start(createWorker);
    const client = new AbortController();
    const request = isolate.createRequest("/export?seconds=90", { signal: client.signal });
    const running = isolate.run((app, ctx) =>
      app.fetch(request, isolate.env, { storage: {}, waitUntil: ctx.waitUntil.bind(ctx) }),
    );
    await site.advance(SECOND);
    await isolate.run(() => client.abort());
    await site.advance(MINUTE);
    expect((await isolate.fetch("/export")).status).toBe(429);
    await running;
    expect((await isolate.fetch("/export")).status).toBe(200);
  });

  it.each([5, 900])("a handler that takes %i s uses quota, and then credits", async (seconds) => {
    const { site, abandon, limiter } = await start(createWorker);
    await limiter.topUp("mail", IP, 5, { carryOver: true });
    for (let mail = 0; mail < 3; mail += 1) {
      await abandon(`/mail?seconds=${seconds}`);
    }
    await site.advance(5 * MINUTE);
    expect((await limiter.peek("mail", IP)).remaining).toBe(3);
  });

  it.each([
    ["the cost that its response reports", 5, 70],
    ["the cost of a response just before the cancellation", 27, 70],
    ["the reserved cost if it is cancelled", 900, 90],
  ])("a request is charged %s", async (_, seconds, remaining) => {
    const { site, abandon, limiter } = await start(createWorker);
    await abandon(`/tokens?seconds=${seconds}`);
    await site.advance(5 * MINUTE);
    expect((await limiter.peek("tokens", IP)).remaining).toBe(remaining);
    expect(await limiter.usage("tokens", IP)).toMatchObject({ allowed: 100 - remaining });
  });
});

it.each([
  ["before the response", 5 * SECOND],
  ["in the body", 0],
])("a disconnect %s hides the body from costAfter, which then cannot refund", async (_, delayMs) => {
  const { site, isolate, abandon } = await start(({ createLimiter, sleep }) =>
    createLimiter({ rules: { text: { limit: 10, window: "month" } } }).protect(
      () => sleep(delayMs).then(() => new Response(new ReadableStream())),
      {
        cost: () => 10,
        costAfter: async (_response, _request, { body }) => (await body.text())?.length ?? 0,
      },
    ),
  );
  await abandon("/");
  await site.advance(MINUTE);
  expect((await isolate.fetch("/")).status).toBe(429);
});

/** Returns how often the handler runs for a client that leaves, and the status of the client's next request. */
async function leaveAndReturn(afterMs: number, status: number) {
  let runs = 0;
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, limit: 1, window: "month", count: { status: "2xx" } } },
    worker: ({ createLimiter, rules, sleep }) =>
      createLimiter({ rules }).protect(async () => {
        runs += 1;
        await sleep(5 * SECOND);
        return new Response(null, { status });
      }),
  });
  const isolate = site.startIsolate();
  const client = new AbortController();
  const request = isolate.createRequest("/", { signal: client.signal });
  const running = isolate.run((app, ctx) => app.fetch(request as never, isolate.env, ctx));
  await site.advance(afterMs);
  await isolate.run(() => client.abort());
  await running;
  return [runs, (await isolate.fetch("/")).status];
}

it("a 499 after a disconnect is charged", async () => {
  expect(await leaveAndReturn(2 * SECOND, 499)).toEqual([1, 429]);
});

it("a request runs although its sender has left during the round trip to the owner", async () => {
  expect(await leaveAndReturn(1, 200)).toEqual([1, 429]);
});

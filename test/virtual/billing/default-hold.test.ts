/** What a request reserves if its cost is in a JSON response, and its rule has no `cost.hold`. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";

const [LIMIT, MAX] = [100_000, 8_000];
const COST = { by: "response-json:usage.total_tokens", max: MAX } as const;

/** Streams a reply, and then its usage. */
function streamReply(tokens: number, sleep: (ms: number) => Promise<unknown>): Response {
  const events = [{ text: "Hello" }, { usage: { total_tokens: tokens } }];
  const pull = async (stream: ReadableStreamDefaultController): Promise<void> => {
    await sleep(SECOND);
    stream.enqueue(new TextEncoder().encode(`data: ${JSON.stringify(events.shift())}\n\n`));
    if (events.length === 0) {
      stream.close();
    }
  };
  const headers = { "Content-Type": "text/event-stream" };
  return new Response(new ReadableStream({ pull }, { highWaterMark: 0 }), { headers });
}

const readNumber = ({ headers }: Request, name: string): number | undefined =>
  headers.has(name) ? Number(headers.get(name)) : undefined;

describe.each(SETUPS)("%s", (setup) => {
  async function start(fields: object = {}, cost?: number) {
    const model = { tokens: 0 };
    const site = await deploy({
      start: "2027-01-05T03:10:00Z",
      rules: {
        tokens: { match: { path: "/" }, limit: LIMIT, window: "day", cost: COST, ...fields },
      } as Rules,
      worker(scope) {
        const limiter = setUpLimiter(setup, scope);
        const handle = (request: Request): Response => {
          const tokens = readNumber(request, "x-tokens") ?? 0;
          model.tokens += tokens;
          return streamReply(tokens, scope.sleep);
        };
        const { fetch } = limiter.protect(handle, {
          key: () => "ann",
          plan: ({ headers }) => headers.get("x-plan") ?? undefined,
          limit: (request) => readNumber(request, "x-limit"),
          ...(cost !== undefined && { cost: () => cost }),
        });
        return { limiter, fetch };
      },
    });
    const isolates = site.startIsolates(4);
    const [{ limiter }] = isolates;
    let sent = 0;

    const open = (tokens: number, headers: object = {}): Promise<Response> =>
      (isolates[sent++ % 4] ?? isolates[0]).fetch("/", { headers: { "x-tokens": `${tokens}`, ...headers } });
    const send = async (tokens: number, headers?: object): Promise<number> => {
      const response = await open(tokens, headers);
      await response.text();
      return response.status;
    };
    const sendAtOnce = (count: number, tokens: number, headers?: object): Promise<number[]> =>
      Promise.all(Array.from({ length: count }, () => send(tokens, headers)));
    const abandon = async (headers?: object): Promise<void> => {
      const reader = (await open(MAX, headers)).body?.getReader();
      await reader?.read();
      await reader?.cancel();
      await site.advance(5 * SECOND);
    };
    return { site, isolate: isolates[0], model, limiter, send, sendAtOnce, abandon };
  }

  it.each([{}, { window: "1h" }])(
    "lets parallel requests exceed the budget by less than one request, with %j",
    async (fields) => {
      const { model, sendAtOnce } = await start(fields);
      await sendAtOnce(50, MAX);
      expect(model.tokens).toBeGreaterThan(LIMIT - MAX);
      expect(model.tokens).toBeLessThan(LIMIT + MAX);
    },
  );

  it("lets abandoned requests exceed it by less than one request", async () => {
    const { model, abandon } = await start();
    for (let sent = 0; sent < 20; sent += 1) {
      await abandon();
    }
    expect(model.tokens).toBe(13 * MAX);
  });

  it("gives the last units to one request at a time", async () => {
    const { model, limiter, sendAtOnce } = await start();
    await limiter.limit("tokens", "ann", { cost: LIMIT - 50 });
    await sendAtOnce(20, MAX);
    expect(model.tokens).toBe(MAX);
  });

  it("reserves a whole hold for each caller that waits for quota", async () => {
    const { limiter } = await start({ window: "1m" });
    await limiter.limit("tokens", "ann", { cost: LIMIT - 1 });
    const callers = Array.from({ length: 30 }, () => limiter.reserve("tokens", "ann", { wait: "90s" }));
    const allowed = (await Promise.all(callers)).filter(({ success }) => success);
    // The first caller gets the last unit at once.
    expect(allowed).toHaveLength(1 + 12);
  });

  it.each([{}, { block_for: "1h" }, { window: "1h" }])(
    "lets a client spend its last unit, with %j",
    async (fields) => {
      const { limiter, send } = await start(fields);
      await limiter.limit("tokens", "ann", { cost: LIMIT - 10_001 });
      const statuses = [
        await send(5_000),
        await send(4_000),
        await send(1_000),
        await send(1),
        await send(1),
      ];
      expect(statuses).toEqual([200, 200, 200, 200, 429]);
    },
  );

  it("lets a client with a small limit run ten requests at once", async () => {
    const { site, sendAtOnce } = await start({ limit: 1_000 });
    const since = site.now;
    expect(await sendAtOnce(10, 5)).toEqual(Array(10).fill(200));
    expect(site.now - since).toBeLessThan(4 * SECOND);
  });

  it.each([
    ["the rule's limit", {}, 100],
    ["a small plan", { "x-plan": "basic" }, 2_000],
    ["a large plan", { "x-plan": "pro" }, MAX],
    ["a limit from code", { "x-limit": "30000" }, 3_000],
  ])("charges an abandoned request under %s", async (_name, headers: Record<string, string>, hold) => {
    const { limiter, abandon } = await start({
      limit: 1_000,
      limits: { closed: 0, basic: 20_000, pro: 1e6 },
    });
    await abandon(headers);
    const options = {
      plan: headers["x-plan"] ?? "",
      ...(headers["x-limit"] && { limit: Number(headers["x-limit"]) }),
    };
    const { limit, remaining } = await limiter.peek("tokens", "ann", options);
    expect(limit - remaining).toBe(hold);
  });

  it.each(["day", "1h"])(
    "follows an override that an isolate does not know yet, in a window of %s",
    async (window) => {
      const { site, model, limiter, sendAtOnce } = await start({ limit: 1_000, window });
      await limiter.override("tokens", "ann", LIMIT, "24h");
      await site.advance(MINUTE);
      await sendAtOnce(50, MAX);
      expect(model.tokens).toBe(13 * MAX);
    },
  );

  describe.each([
    ["a limit of 0", { limit: 0 }, {}],
    ["a plan with a limit of 0", { limits: { prepaid: 0 } }, { "x-plan": "prepaid" }],
  ])("under %s", (_name, fields, headers: Record<string, string>) => {
    async function buy(credits: number) {
      const shop = await start(fields);
      await shop.limiter.topUp("tokens", "ann", credits, { carryOver: true, plan: headers["x-plan"] ?? "" });
      return shop;
    }

    it("reserves max from the credits", async () => {
      const { model, sendAtOnce } = await buy(20_000);
      await sendAtOnce(30, MAX, headers);
      expect(model.tokens).toBe(3 * MAX);
    });

    it("lets a client spend its last credit", async () => {
      const { send } = await buy(1_001);
      expect([await send(1_000, headers), await send(1, headers), await send(1, headers)]).toEqual([
        200, 200, 429,
      ]);
    });
  });

  it("adds credits to what is left of the limit", async () => {
    const { limiter, abandon } = await start();
    await limiter.topUp("tokens", "ann", 2_000, { carryOver: true });
    await limiter.limit("tokens", "ann", { cost: LIMIT - 1_000 });
    await abandon();
    expect(await limiter.peek("tokens", "ann")).toMatchObject({ remaining: 0, credits: 0 });
  });

  it("applies during an outage", async () => {
    const { site, model, sendAtOnce } = await start();
    site.network.fail({ to: "owner" });
    await sendAtOnce(200, MAX);
    // Each of the four isolates counts alone.
    expect(model.tokens).toBe(4 * 12 * MAX);
  });

  it("applies to calls without a cost, but not to peek", async () => {
    const { isolate, limiter } = await start({ limit: 20_000 });
    expect((await limiter.limit("tokens", "ann")).remaining).toBe(18_000);
    await isolate.run(async (worker) => (await worker.limiter.reserve("tokens", "ann")).settle());
    expect((await limiter.peek("tokens", "ann")).remaining).toBe(16_000);

    await limiter.limit("tokens", "ann", { cost: 15_999 });
    expect((await limiter.peek("tokens", "ann")).success).toBe(true);
    expect(await limiter.reserve("tokens", "ann")).toMatchObject({ success: true, remaining: 0 });
    expect((await limiter.reserve("tokens", "ann")).success).toBe(false);
  });

  it("warns that a refund without a cost does not know the hold", async () => {
    const { limiter } = await start();
    await limiter.limit("tokens", "ann");
    expect((await limiter.refund("tokens", "ann")).warning).toContain("it gives back 1. Pass cost");
    expect((await limiter.refund("tokens", "ann", { cost: 5 })).warning).toBeUndefined();
  });

  it.each([
    ["a rule's own hold", { cost: { ...COST, hold: 1 } }, undefined],
    ["a cost from code", {}, 1],
  ])("gives way to %s", async (_name, fields, cost) => {
    const { limiter, abandon } = await start(fields, cost);
    await abandon();
    expect((await limiter.peek("tokens", "ann")).remaining).toBe(LIMIT - 1);
  });
});

it("does not apply to preflights", async () => {
  const site = await deploy({
    rules: { tokens: { match: { path: "/" }, limit: LIMIT, window: "1h", cost: COST } },
    worker: ({ createLimiter, rules }) =>
      createLimiter({ rules }).protect(() => new Response(null, { status: 204 })),
  });
  const isolate = site.startIsolate();
  const headers = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };
  for (let sent = 0; sent < 30; sent += 1) {
    expect((await isolate.fetch("/", { method: "OPTIONS", headers })).status).toBe(204);
  }
});

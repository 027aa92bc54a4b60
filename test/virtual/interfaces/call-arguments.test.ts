/** A call does what its arguments say, through every way in. */
import { describe, expect, it } from "vitest";
import { deploy, HOUR, MINUTE, type Rules } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds, type FrontEnds } from "../support/front-ends.ts";

const CODE_WAYS = ["embedded", "connected"] as const;
const WAYS = [...CODE_WAYS, "binding", "http"] as const;
const SLOTS = { algorithm: "concurrent", limit: 1, hold_max: "2m" };
const DAILY = { limit: 100, window: "day" };
const HEADER_COST = { cost: { by: "header:x-cost", max: 10 } };
const METHOD_PLANS = { limits: { by: "method", POST: 20 } };
const ANN = { rule: "api", key: "ann" };

async function start(way: (typeof WAYS)[number], rule: object) {
  const site = await deploy({
    rules: { api: { match: false, ...(rule as Rules[string]) } },
    env: { ADMIN_TOKEN },
    worker: ({ createLimiter, load, rules, env }) => {
      const limiter = createLimiter({ rules, plugins: [load("api").api] });
      const { connectLimiter, serveLimiter } = load("service");
      const LIMITER = new (serveLimiter(limiter))({ waitUntil: () => {} } as never, env as never);
      const { fetch } = limiter.protect(() => new Response());
      return { limiter, remote: connectLimiter({ env: { LIMITER } }), fetch };
    },
  });
  const isolate = site.startIsolate();
  const ways = createFrontEnds(() => isolate);
  const code: FrontEnds["code"] = (method, ...args) =>
    isolate.run(({ limiter, remote }) =>
      Reflect.get(way === "connected" ? remote : limiter, `${method}`)(...args),
    );
  /** Calls the method with its arguments, or else the route with its input. */
  const call = async (method: unknown[], route: string, input: object) => {
    if (way === "embedded" || way === "connected") {
      return code(...method);
    }
    const reply = await ways[way](route, input);
    return { ...reply, ...reply.decision };
  };
  const reserve = (holdMs?: number) =>
    call(["reserve", "api", "ann", { hold: holdMs && holdMs / 1_000 }], "acquire", { ...ANN, holdMs });
  const getUsage = async (): Promise<number> => {
    await site.advance(MINUTE);
    return (await isolate.limiter.usage("api", "ann")).allowed;
  };
  const request = isolate.createRequest("/", { method: "POST", headers: { "X-Cost": "10" } });
  return { site, isolate, ways, code, call, reserve, getUsage, request };
}

describe.each(WAYS)("%s", (way) => {
  it.each([
    [10 * MINUTE, [true, false, false, false, true]],
    [undefined, [true, true, true, true, true]],
  ])("a hold of %s ms replaces hold_max", async (holdMs, expected) => {
    const { site, reserve } = await start(way, SLOTS);
    for (const success of expected) {
      expect((await reserve(holdMs)).success).toBe(success);
      await site.advance(3 * MINUTE);
    }
  });

  it.each(["enforce", "shadow"])("a cancelled slot is not billed in the mode %s", async (mode) => {
    const { site, call, reserve, getUsage } = await start(way, { ...SLOTS, usage: true, mode });
    const settle = (receipt: string, ...cost: number[]) =>
      call(["settle", receipt, ...cost], "settle", { receipt, cost: cost[0] });
    const done = await reserve();
    await settle(done.receipt);
    await settle(done.receipt, 0);
    const receipts = [await reserve(HOUR), await reserve(HOUR)].flatMap(({ receipt }) => receipt ?? []);
    await site.resetObjects();
    for (const receipt of [...receipts, ...receipts]) {
      await settle(receipt, 0);
    }
    expect(await getUsage()).toBe(1);
  });

  it("a job that outlasts its slot is billed once", async () => {
    const { site, code, reserve, getUsage } = await start(way, { ...SLOTS, usage: true });
    const { receipt } = await reserve();
    await site.resetObjects();
    await site.advance(HOUR);
    expect(await getUsage()).toBe(1);
    expect(await code("settle", receipt)).toBe(false);
    expect(await getUsage()).toBe(1);
  });

  it.each([
    ["203.0.113.9", ""],
    ["2001:db8::1", ""],
    ["203.0.113.9", 7],
  ])("a ban of the JSON key of %s and %j reaches that client", async (ip, item) => {
    const { site, isolate, ways, code, call } = await start(way, DAILY);
    const request = isolate.createRequest("/", { ip });
    const key = JSON.stringify([`ip=${ip}`, item]);
    if (way === "binding") {
      await ways.binding("block", "api", key, 3_600);
    } else {
      await call(["block", "api", key, "1h"], "block", { rule: "api", key, seconds: 3_600 });
    }
    await site.advance(MINUTE);
    const { limiter } = site.startIsolate();
    expect((await limiter.limit("api", [request, item])).reason).toBe("blocked");
    expect((await code("limit", "api", [request, "ann"])).success).toBe(true);
  });

  it.each([
    [HEADER_COST, "Pass cost or request"],
    [METHOD_PLANS, "Pass plan or request"],
  ])("a refund under %j says what it lacks", async (fields, advice) => {
    const { site, code, call, request } = await start(way, { ...DAILY, ...fields });
    await code("limit", "api", "ann", { request });
    expect((await call(["refund", "api", "ann"], "refund", ANN)).warning).toContain(advice);
    expect(JSON.stringify(site.logs())).toContain(advice);
  });
});

describe.each(CODE_WAYS)("%s", (way) => {
  it.each([
    [HEADER_COST, {}, 90],
    [HEADER_COST, { cost: 3 }, 97],
    [METHOD_PLANS, {}, 19],
    [METHOD_PLANS, { plan: "GET" }, 99],
    [METHOD_PLANS, { limit: 50 }, 49],
  ])("under %j, all methods read a request with %j alike", async (fields, explicit, remaining) => {
    const { code, request } = await start(way, { ...DAILY, exact: true, ...fields });
    const options = { ...explicit, request };
    expect(await code("limit", "api", "ann", options)).toMatchObject({ remaining });
    await code("limitAll", { api: { key: "ann", ...explicit } }, { request });
    expect((await code("refund", "api", "ann", options)).warning).toBeUndefined();
    expect(await code("peek", "api", "ann", options)).toMatchObject({ remaining });
    expect(await code("reserve", "api", "bob", options)).toMatchObject({ remaining });
  });

  it.each([{}, { cost: 2 }])("a refund with %j returns nothing for an allow-listed request", async (cost) => {
    const { isolate, code } = await start(way, { ...DAILY, allow: ["192.0.2.1"] });
    const options = { ...cost, request: isolate.createRequest("/", { ip: "192.0.2.1" }) };
    await code("limit", "api", "ann", { cost: 10 });
    await code("limit", "api", "ann", options);
    await code("refund", "api", "ann", options);
    expect(await code("peek", "api", "ann")).toMatchObject({ remaining: 90 });
  });

  it.each([{}, { idempotencyKey: "job-1" }])(
    "a refund with %j reaches each plan that a method override was counted under",
    async (options) => {
      const { isolate, code } = await start(way, { ...DAILY, limits: { by: "method", POST: 20, DELETE: 5 } });
      const headers = { "X-HTTP-Method-Override": "DELETE" };
      const request = isolate.createRequest("/", { method: "POST", headers });
      await code("limit", "api", "ann", { request });
      await code("refund", "api", "ann", { ...options, request });
      expect(await code("peek", "api", "ann", { plan: "POST" })).toMatchObject({ remaining: 20 });
      expect(await code("peek", "api", "ann", { plan: "DELETE" })).toMatchObject({ remaining: 5 });
    },
  );

  it("a call with a window is billed once under a rule with a candidate", async () => {
    const candidate = { limit: 50, window: "1h" };
    const { code, getUsage } = await start(way, { ...DAILY, usage: true, candidate });
    await code("limit", "api", "ann", { window: "10m" });
    await code("settle", (await code("reserve", "api", "ann", { window: "10m", cost: 5 })).receipt);
    expect(await getUsage()).toBe(6);
  });
});

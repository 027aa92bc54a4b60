/** Top-ups, `setCount` and refunds through every entry point, with isolates in three regions. */
import { describe, expect, it } from "vitest";
import { RateLimiterClient } from "../../../client/index.ts";
import { MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { API_URL, deployForAllTests } from "../support/front-ends.ts";

const COUNT_TOKEN = "the count token of this test, which is long";
const POPS = ["LHR", "ORD", "NRT"];

const period = { window: "30d", algorithm: "fixed-window" } as const;
const createRules = (limit: number): Rules => ({
  api: { ...period, limit, limits: { pro: 20, none: 0 }, threshold: 1, usage: true },
  leased: { ...period, limit: 1_000 },
  sliding: { limit: 10, window: "1h" },
  bucket: { limit: 10, window: "1d", algorithm: "token-bucket" },
  slots: { limit: 2, algorithm: "concurrent", hold_max: "1m" },
});

const { at, advance, getSite, deployEmpty } = deployForAllTests({
  rules: createRules(5),
  env: { COUNT_TOKEN },
  worker({ createLimiter, load, rules }) {
    const limiter = createLimiter({ rules, headers: "legacy", plugins: [load("api").api] });
    const { fetch } = limiter.protect(() => new Response("ok"), "api", {
      key: (request) => request.headers.get("x-user"),
      plan: (request) => request.headers.get("x-plan"),
    });
    return { limiter, fetch };
  },
});
const { code, http } = at("LHR");
const { binding } = at("ORD");
const { client, fetch } = at("NRT");

/** Returns the status, the limit and the remaining quota of a request through the middleware. */
async function visit(pop: string, user: string, plan = "free"): Promise<number[]> {
  const { status, headers } = await at(pop).fetch("/", { headers: { "x-user": user, "x-plan": plan } });
  return [status, ...["Limit", "Remaining"].map((name) => Number(headers.get(`X-RateLimit-${name}`)))];
}

describe("a top-up", () => {
  it("serves a rejected customer again at every POP, and shows in the headers", async () => {
    await code("limit", "api", "ann", { cost: 5 });
    for (const pop of POPS) {
      expect(await visit(pop, "ann")).toEqual([429, 5, 0]);
    }
    expect(await code("topUp", "api", "ann", 3, { idempotencyKey: "pay-1" })).toMatchObject({
      success: true,
      duplicate: false,
      limit: 8,
      remaining: 3,
    });
    await advance(SECOND);
    for (const [index, pop] of POPS.entries()) {
      expect(await visit(pop, "ann")).toEqual([200, 8, 2 - index]);
    }
    expect(await visit("LHR", "ann")).toEqual([429, 8, 0]);
  });

  it("is applied once if its webhook arrives at all POPs at the same time", async () => {
    const results = await Promise.all(
      [...POPS, ...POPS].map((pop) => at(pop).code("topUp", "api", "bob", 100, { idempotencyKey: "pay-2" })),
    );
    expect(results.filter(({ duplicate }) => !duplicate)).toHaveLength(1);
    expect(results.map(({ limit }) => limit)).toEqual(Array(6).fill(105));
    expect(await code("topUp", "api", "bob", 101, { idempotencyKey: "pay-2" })).toEqual({
      code: "invalid-argument",
      message: "idempotencyKey: this key was already used with another amount or operation",
    });
  });

  it("adds to a plan, a number from code and an override, but not to a limit of 0", async () => {
    await visit("LHR", "cat", "pro");
    expect(await code("topUp", "api", "cat", 100)).toMatchObject({ limit: 120, remaining: 119 });
    expect(await visit("ORD", "cat")).toEqual([200, 105, 103]);
    expect(await visit("NRT", "cat", "none")).toEqual([429, 0, 0]);
    expect(await code("limit", "api", "cat", { limit: 50 })).toMatchObject({ limit: 150, remaining: 147 });
    expect(await code("limit", "api", "cat", { limit: 0 })).toMatchObject({ reason: "denied" });
    expect(await binding("override", "api", "cat", { limit: 7, seconds: 3_600 })).toMatchObject([
      { limit: 107, topUp: 100, override: { limit: 7 } },
    ]);
    expect(await visit("ORD", "cat", "pro")).toEqual([200, 107, 103]);
  });

  it("counts the requests that isolates allowed locally", async () => {
    for (const pop of POPS) {
      await at(pop).code("limit", "leased", "dan");
    }
    expect(await code("peek", "leased", "dan")).toMatchObject({ remaining: 997 });
    expect(await code("topUp", "leased", "dan", 500)).toMatchObject({ limit: 1_500, remaining: 1_497 });
    expect(await code("reserve", "leased", "dan", { cost: 1_200 })).toMatchObject({
      success: true,
      limit: 1_500,
    });
  });
});

describe("setCount", () => {
  it("is applied once, and is not recorded as usage", async () => {
    const setCount = () => code("setCount", "api", "eve", 17, { plan: "pro", idempotencyKey: "migration" });
    expect(await setCount()).toMatchObject({ duplicate: false, limit: 20, remaining: 3 });
    expect(await visit("LHR", "eve", "pro")).toEqual([200, 20, 2]);
    expect(await setCount()).toMatchObject({ duplicate: true, remaining: 2 });
    await code("refund", "api", "eve", { cost: 2, plan: "pro", idempotencyKey: "job-1" });
    await advance(MINUTE);
    expect(await client.usage({ rule: "api", key: "eve" })).toMatchObject({ usage: [{ allowed: 1 }] });
  });

  it.each(["sliding", "bucket"])("works under the rule %s", async (rule) => {
    expect(await code("setCount", rule, "fay", 8)).toMatchObject({ limit: 10, remaining: 2 });
    expect(await code("peek", rule, "fay", { cost: 3 })).toMatchObject({ success: false });
  });
});

describe("the service binding, the HTTP API and the Node client", () => {
  it("share idempotency keys with createLimiter", async () => {
    const request = { rule: "api", key: "gus", plan: "pro" };
    const topUp = { ...request, amount: 10, idempotencyKey: "pay-3" };
    const quota = {
      kind: "adjusted",
      rule: "api",
      limit: 30,
      reset: expect.any(Number),
    };
    expect(await client.topUp({ ...topUp, who: "Anna" })).toEqual({
      ...quota,
      remaining: 30,
      used: 0,
      duplicate: false,
    });
    expect(await binding("topUp", topUp)).toMatchObject({ limit: 30, duplicate: true });
    expect(await code("topUp", "api", "gus", 10, { idempotencyKey: "pay-3" })).toMatchObject({
      duplicate: true,
    });

    expect(await binding("setCount", { ...request, count: 25 })).toMatchObject({ remaining: 5 });
    expect(await client.setCount({ ...request, count: 20 })).toMatchObject({ remaining: 10 });

    const refund = { ...request, cost: 4, idempotencyKey: "job-2" };
    expect(await binding("refund", refund)).toMatchObject({ remaining: 14, duplicate: false });
    expect(await client.refund(refund)).toEqual({
      used: 16,
      ...quota,
      remaining: 14,
      duplicate: true,
    });
    expect(await client.refund(request)).toEqual({
      ...quota,
      remaining: 15,
      used: 15,
      duplicate: false,
    });
    expect(
      getSite()
        .logs("audit")
        .filter(({ what, by }) => what === "top-up" && by !== "code"),
    ).toMatchObject([
      { who: "Anna", rule: "api", amount: 10, key: expect.stringMatching(/^[0-9a-f]{32}$/), outcome: "done" },
    ]);
  });

  it("keep the limit that the client's requests have, if a refund states none", async () => {
    await code("limit", "api", "own-limit", { limit: 900, cost: 500 });
    expect(await code("refund", "api", "own-limit", { cost: 5, idempotencyKey: "job-4" })).toMatchObject({
      limit: 900,
      remaining: 405,
    });
    expect(await code("refund", "api", "own-limit", { cost: 5 })).toMatchObject({
      limit: 900,
      remaining: 410,
    });
    expect(await client.limit({ rule: "api", key: "own-limit" })).toMatchObject({ kind: "admitted" });
  });

  it("accept the header Idempotency-Key", async () => {
    const headers = { "Idempotency-Key": "job-3" };
    for (const duplicate of [false, true]) {
      expect(await http("refund", { rule: "api", key: "hal" }, { headers })).toMatchObject({
        decision: { success: true, limit: 5 },
        duplicate,
      });
    }
  });

  it.each([
    ['"job-4"', "job-4"],
    ['"a\\"b\\\\c"', 'a"b\\c'],
    ['"unclosed', '"unclosed'],
  ])("treat the header Idempotency-Key: %s as the field %j", async (header, idempotencyKey) => {
    const headers = { "Idempotency-Key": header };
    const request = { rule: "api", key: "quoted" };
    expect(await http("refund", request, { headers })).toMatchObject({ duplicate: false });
    expect(await client.refund({ ...request, idempotencyKey })).toMatchObject({ duplicate: true });
  });

  it.each(["topUp", "setCount", "refund"] as const)("refuse %s with COUNT_TOKEN", async (method) => {
    const counting = new RateLimiterClient({ url: API_URL, token: COUNT_TOKEN, timeoutMs: 120_000, fetch });
    const outcome = await counting[method]({ rule: "api", key: "ida" } as never);
    expect(outcome).toMatchObject({ kind: "failed", reason: "unauthorized" });
  });
});

describe("invalid input", () => {
  it.each([
    ["topUp", "api", 0, {}, /^amount: expected an integer from 1 to \d+, got 0/],
    ["topUp", "api", -5, {}, /^amount: expected/],
    ["topUp", "api", 1.5, {}, /^amount: expected/],
    ["topUp", "api", "5", {}, /^amount: expected/],
    ["topUp", "api", 2 ** 53, {}, /^amount: expected/],
    ["setCount", "api", -1, {}, /^count: expected an integer from 0 to/],
    ["topUp", "api", 1, { idempotencyKey: "" }, /^idempotencyKey: expected a string of 1 to 255/],
    ["topUp", "api", 1, { idempotencyKey: null }, /^idempotencyKey: expected/],
    ["setCount", "api", 1, { idempotencyKey: "k".repeat(256) }, /^idempotencyKey: expected/],
    ["topUp", "api", 1, { idempotency_key: "k" }, /"idempotency_key"/],
    ["topUp", "api", 1, { cost: 2 }, /"cost"/],
    ["topUp", "sliding", 1, {}, /"sliding" has no period for a top-up: use a calendar window/],
    ["topUp", "bucket", 1, {}, /"bucket" has no period/],
    ["topUp", "slots", 1, {}, /"slots" has no period/],
    ["setCount", "slots", 1, {}, /"slots" is a concurrency limit/],
    ["setCount", "bucket", 11, {}, /larger than the token bucket/],
  ] as const)("%s under %s with %j and %j is refused", async (method, rule, amount, options, text) => {
    const message = expect.stringMatching(text);
    expect(await code(method, rule, "jon", amount, options)).toEqual({ code: "invalid-argument", message });
    const body = { rule, key: "jon", [method === "topUp" ? "amount" : "count"]: amount, ...options };
    expect(await http(method === "topUp" ? "top-up" : "set-count", body)).toMatchObject({
      status: 400,
      detail: message,
    });
  });
});

it("top-ups, counts and idempotency keys survive a deploy that edits the limit", async () => {
  await deployEmpty();
  const adjust = async () => [
    await code("topUp", "api", "kim", 100, { idempotencyKey: "pay-4" }),
    await code("setCount", "api", "kim", 30, { idempotencyKey: "migration" }),
    await code("refund", "api", "kim", { cost: 10, idempotencyKey: "job-4" }),
  ];
  await adjust();
  await getSite().redeploy({ rules: createRules(7) });
  // The hubs have restarted too, so no isolate knows that a cost above the rule's limit can fit.
  expect(await at("NRT").code("limit", "api", "kim", { cost: 50 })).toMatchObject({
    success: true,
    limit: 107,
  });
  expect(await adjust()).toMatchObject(Array(3).fill({ duplicate: true, limit: 107, remaining: 37 }));
  expect(await at("ORD").code("limit", "api", "kim", { cost: 108 })).toMatchObject({ reason: "too-large" });
});

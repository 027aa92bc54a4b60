/** A request with several values for its key pays under one key or is refused, and never harms a client that it names. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";

const WAYS = ["middleware", "limit", "reserve"] as const;

async function start(rule: object, way: (typeof WAYS)[number] = "middleware") {
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, key: ["query:key"], limit: 3, window: "month", ...rule } },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      const call = async (request: Request) => {
        if (way === "limit") {
          return limiter.limit("api", request);
        }
        const reservation = await limiter.reserve("api", request);
        if (reservation.receipt) {
          await limiter.settle(reservation.receipt);
        }
        return reservation;
      };
      const fetch =
        way === "middleware"
          ? limiter.protect(() => new Response()).fetch
          : async (request: Request) =>
              new Response(null, { status: (await call(request)).success ? 200 : 429 });
      return { limiter, fetch };
    },
  });
  const { fetch, limiter } = site.startIsolate();
  /** Returns how many requests are served, each from another IP address. */
  const count = async (path: string, headers = {}, times = 6, method = "GET"): Promise<number> => {
    let served = 0;
    for (let sent = 0; sent < times; sent += 1) {
      if ((await fetch(path, { method, headers, ip: `192.0.2.${sent}` })).status === 200) {
        served += 1;
      }
    }
    return served;
  };
  return { site, limiter, fetch, count };
}

describe.each(WAYS)("through %s", (way) => {
  it.each([
    ["query:key", "/?key=k1&key", {}],
    ["query:key", "/?key=x&key=k1&key=y", {}],
    // Older versions of Hono read on after a "#".
    ["query:key", "/?a#&key=k1", {}],
    ["query:key", "/#?key=k1", {}],
    ["header:authorization", "/", { authorization: "Bearer k1 x" }],
    ["header:x-api-key", "/", { "x-api-key": "x, k1" }],
  ])("a ban under %s rejects %s %j", async (part, path, headers) => {
    const { site, limiter, count } = await start({ key: [part] }, way);
    await limiter.block("api", "k1", "1d");
    await site.advance(SECOND);
    expect(await count(path, headers)).toBe(0);
  });

  it.each([
    ["query:key", "/?key=mine&key=ann", {}, 0],
    ["header:x-api-key", "/", { "x-api-key": "mine, ann" }, 0],
    ["header:authorization", "/", { authorization: "Bearer mine ann" }, 3],
    ["cookie:session", "/", { cookie: "session=mine; session=ann" }, 6],
  ])("a client that is named as a second value of %s loses nothing", async (part, path, headers, served) => {
    const { site, limiter, count } = await start({ key: [part], usage: true, block_for: "1d" }, way);
    const ann = `${part}=${part === "header:authorization" ? "Bearer " : ""}ann`;
    await limiter.topUp("api", ann, 10, { carryOver: true, idempotencyKey: "payment" });
    const before = await limiter.peek("api", ann);
    expect(await count(path, headers)).toBe(served);
    await site.advance(2 * MINUTE);
    expect(await limiter.peek("api", ann)).toMatchObject({
      success: true,
      remaining: before.remaining,
      credits: 10,
    });
    expect((await limiter.usage("api", ann)).allowed).toBe(0);
  });

  it.each(["ip", "skip", "deny"])("a doubled cookie under missing = %s", async (missing) => {
    const { site, count } = await start({ key: ["cookie:session"], missing }, way);
    let served = 0;
    for (let sent = 0; sent < 6; sent += 1) {
      served += await count("/", { cookie: `session=k1; session=${sent}` }, 1);
    }
    expect(served).toBe(missing === "deny" ? 0 : 3);
    const advice = { rule: "api", problem: expect.stringMatching(/cookie:session.*key function/) };
    expect(site.logs("ambiguous-key")).toMatchObject(missing === "deny" ? [] : [advice]);
  });

  it("a second value does not raise the limit of a plan", async () => {
    const rule = { limit: 5, limits: { by: "header:x-plan", trial: 2 } };
    const { count } = await start(rule, way);
    expect(await count("/?key=k1", { "x-plan": "trial, x" })).toBe(2);
  });
});

it.each([
  ["authorization", "users API-Key KEY"],
  ["authorization", "Bearer Bearer KEY"],
  ["authorization", "Basic c3RhZ2U6cHc=, Bearer KEY"],
  ["authorization", "Bearer app=one, token=KEY"],
  ["sec-websocket-protocol", "token, KEY"],
])("customers that send %s: %s share no counter and no ban", async (name, format) => {
  const { site, limiter, fetch } = await start({ key: [`header:${name}`] });
  const getHeaders = (customer: number) => ({ [name]: format.replace("KEY", `k${customer}`) });
  const headers = { ...getHeaders(0), "CF-Connecting-IP": "192.0.2.0" };
  await limiter.block("api", new Request("https://example.com/", { headers }), "1d");
  await site.advance(SECOND);
  const statuses: number[] = [];
  for (let customer = 0; customer <= 10; customer += 1) {
    statuses.push((await fetch("/", { headers: getHeaders(customer), ip: `192.0.2.${customer}` })).status);
  }
  expect(statuses).toEqual([429, ...Array(10).fill(200)]);
});

it("a refusal gives its reason, and a repeated value is one value", async () => {
  const { limiter, fetch, count } = await start({});
  const response = await fetch("/?key=k1&key=k2");
  expect([response.status, response.headers.get("Retry-After")]).toEqual([403, null]);
  expect(await response.json()).toMatchObject({
    detail: 'The rule "api" needs one value for query:key, but the request has several.',
  });
  const request = new Request("https://example.com/?key=&key=k1");
  expect(await limiter.peek("api", request)).toMatchObject({ success: false, reason: "denied" });
  expect([await count("/?key=k1&key=k1"), await count("/?key=k1")]).toEqual([3, 0]);
});

it("a shadow rule refuses nothing", async () => {
  const { count } = await start({ mode: "shadow", missing: "deny" });
  expect(await count("/?key=k1&key=k2")).toBe(6);
});

it("a key from code settles which value counts", async () => {
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, key: ["query:key"], missing: "deny", limit: 2, window: "month" } },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      const key = (request: Request) => new URL(request.url).searchParams.get("key");
      return { limiter, fetch: limiter.protect(() => new Response(), { key }).fetch };
    },
  });
  const { fetch, limiter } = site.startIsolate();
  const request = new Request("https://example.com/?key=k1&key=x");
  expect((await limiter.limit("api", "k1", { request })).success).toBe(true);
  for (const status of [200, 429]) {
    expect((await fetch(`/?key=k1&key=${status}`)).status).toBe(status);
  }
});

it("commands for a refused request change none of its values, and its refund returns nothing", async () => {
  const { limiter, count } = await start({});
  const request = new Request("https://example.com/?key=k1&key=k2", {
    headers: { "CF-Connecting-IP": "192.0.2.0" },
  });
  await count("/?key=k2");
  for (let sent = 0; sent < 3; sent += 1) {
    await count("/", {}, 1);
  }
  await limiter.refund("api", request);
  expect(await count("/", {}, 1)).toBe(0);
  await limiter.reset("api", request);
  await limiter.block("api", request, "1h");
  expect([await count("/?key=k1"), await count("/?key=k2")]).toEqual([3, 0]);
});

it.each([
  [{ query: { send: "1" } }, "/?a#&send=1"],
  [{ not: { query: { preview: "*" } } }, "/?a#&preview=1"],
])("a parameter after # does not escape the match %j", async (match, path) => {
  const { count } = await start({ match: { path: "/*", ...match }, key: ["all"] });
  expect(await count(path)).toBe(3);
});

it("a repeated cost header costs its highest value", async () => {
  const { count } = await start({ cost: { by: "header:x-items", max: 3 } });
  expect(await count("/?key=k1", { "x-items": "3, 1" })).toBe(1);
});

it.each([{ match: { path: "/*", methods: ["GET"] } }, { key: ["query:key", "method"], missing: "deny" }])(
  "POST with Upgrade does not escape the limit of GET under %j",
  async (rule) => {
    const { count } = await start(rule);
    expect(await count("/?key=k1")).toBe(3);
    expect(await count("/?key=k1", { upgrade: "WebSocket" }, 6, "POST")).toBe(0);
    expect(await count("/?key=k1", {}, 1, "POST")).toBe(1);
  },
);

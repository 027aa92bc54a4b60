/** An application may read any value of a key that a request sends several times, so each value is limited. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";

const WAYS = ["middleware", "limit", "reserve"] as const;

async function start(rule: object, way: (typeof WAYS)[number] = "middleware", status = 200) {
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, key: ["query:key"], limit: 3, window: "month", ...rule } },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      const call = async (request: Request) => {
        if (way === "limit") return limiter.limit("api", request);
        const reservation = await limiter.reserve("api", request);
        if (reservation.receipt) await limiter.settle(reservation.receipt);
        return reservation;
      };
      const fetch =
        way === "middleware"
          ? limiter.protect(() => new Response(null, { status })).fetch
          : async (request: Request) =>
              new Response(null, { status: (await call(request)).success ? 200 : 429 });
      return { limiter, fetch };
    },
  });
  const { fetch, limiter } = site.startIsolate();
  /** Returns how many requests are served, each from another IP address. */
  const count = async (path: string, headers = {}, times = 6, method = "GET"): Promise<number> => {
    let served = 0;
    for (let sent = 0; sent < times; sent += 1)
      if ((await fetch(path, { method, headers, ip: `192.0.2.${sent}` })).status === status) served += 1;
    return served;
  };
  return { site, limiter, count };
}

describe.each(WAYS)("through %s", (way) => {
  it.each([
    ["cookie:session", "/", { cookie: "session=k1; session=x" }],
    ["cookie:session", "/", { cookie: "session=x; session=k1" }],
    ["query:key", "/?key=k1&key", {}],
    ["query:key", "/?key=x&key=k1&key=y", {}],
    // Older versions of Hono read on after a "#".
    ["query:key", "/?a#&key=k1", {}],
    ["query:key", "/#?key=k1", {}],
    ["header:authorization", "/", { authorization: "Bearer k1 x" }],
    ["header:authorization", "/", { authorization: "Bearer x y k1" }],
    ["header:x-api-key", "/", { "x-api-key": "x, k1" }],
  ])("a ban under %s rejects %s %j", async (part, path, headers) => {
    const { site, limiter, count } = await start({ key: [part] }, way);
    await limiter.block("api", "k1", "1d");
    await site.advance(SECOND);
    expect(await count(path, headers)).toBe(0);
  });

  it.each(["ip", "skip", "deny"])("each value pays once under missing = %s", async (missing) => {
    const { site, limiter, count } = await start({ missing, usage: true }, way);
    expect(await count("/?key=k1&key=k2&key=k1", {}, 2)).toBe(2);
    expect([await count("/?key=k1"), await count("/?key=k2")]).toEqual([1, 1]);
    await site.advance(2 * MINUTE);
    expect((await limiter.usage("api", "k1")).allowed).toBe(3);
  });

  it.each([
    ["query:key", "/?key=&key=new", {}],
    ["query:key", "/?key=new&key", {}],
    ["query:key", "/#?key=new", {}],
    ["cookie:session", "/", { cookie: "session=; session=new" }],
  ])("an empty value under %s counts by IP address too: %s %j", async (part, path, headers) => {
    const { count } = await start({ key: [part] }, way);
    for (let sent = 0; sent < 3; sent += 1) expect(await count("/", {}, 1)).toBe(1);
    // Only the first IP address is at its limit. The value pays for the others.
    expect([await count(path, headers, 1), await count(path, headers)]).toEqual([0, 3]);
  });

  it.each(["skip", "deny"])("an empty value is no client under missing = %s", async (missing) => {
    const { count } = await start({ missing }, way);
    for (const key of ["k1", "k2", "k3", "k4"]) expect(await count(`/?key=&key=${key}`)).toBe(3);
  });

  it("a rejected request costs its other value nothing", async () => {
    const { count } = await start({}, way);
    expect(await count("/?key=k1")).toBe(3);
    expect(await count("/?key=k2&key=k1")).toBe(0);
    expect(await count("/?key=k2")).toBe(3);
  });

  it("more than eight values are rejected", async () => {
    const { count } = await start({}, way);
    const path = (length: number) => `/?${Array.from({ length }, (_, at) => `key=${at}`).join("&")}`;
    expect([await count(path(9)), await count(path(8))]).toEqual([0, 3]);
  });

  it("a second value does not raise the limit of a plan", async () => {
    const rule = { key: ["header:x-key"], limit: 5, limits: { by: "header:x-key", trial: 2 } };
    const { count } = await start(rule, way);
    expect(await count("/", { "x-key": "trial, x" })).toBe(2);
  });
});

it.each([
  [200, 6],
  [401, 3],
])("a response with status %i settles both values", async (status, served) => {
  const { count } = await start({ count: { status: [401] } }, "middleware", status);
  expect(await count("/?key=k1&key=k2")).toBe(served);
});

it("peek reads the value beside an empty one", async () => {
  const { limiter, count } = await start({ missing: "deny" });
  await count("/?key=k1");
  expect((await limiter.peek("api", new Request("https://example.com/?key=&key=k1"))).success).toBe(false);
});

it("peek, refund and block apply to both values, and reset to neither", async () => {
  const { limiter, count } = await start({});
  const request = new Request("https://example.com/?key=k1&key=k2");
  await count("/?key=k2");
  await limiter.reset("api", request);
  expect((await limiter.peek("api", request)).success).toBe(false);
  await limiter.refund("api", request);
  expect((await limiter.peek("api", request)).success).toBe(true);
  await limiter.block("api", request, "1h");
  expect([await count("/?key=k1"), await count("/?key=k2")]).toEqual([0, 0]);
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

it.each([{ match: { path: "/*", methods: ["GET"] } }, { key: ["query:key", "method"] }])(
  "POST with Upgrade counts as GET under %j",
  async (rule) => {
    const { count } = await start(rule);
    expect(await count("/?key=k1")).toBe(3);
    expect(await count("/?key=k1", { upgrade: "WebSocket" }, 6, "POST")).toBe(0);
    expect(await count("/?key=k1", {}, 1, "POST")).toBe(1);
  },
);

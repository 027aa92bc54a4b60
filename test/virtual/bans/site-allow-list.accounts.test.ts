/** The site-wide allow list exempts the office's IP address, but not the accounts that are used from there. */
import { describe, expect, it } from "vitest";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, MINUTE, type Rules, type Scope, SECOND } from "../support/deployment.ts";

const OFFICE = "198.51.100.130";
const HOME = "192.0.2.1";
const TRIES = 12;

const THREE = { limit: 3, window: "1h" } as const;
const BY_KEY = { ...THREE, key: ["header:x-api-key"] } as const;
const rules: Rules = {
  pages: { ...THREE, match: { path: "/page" }, deny: ["198.51.100.0/24", "header:x-api-key=stolen"] },
  search: { ...BY_KEY, match: { path: "/search" }, missing: "deny" },
  optional: { ...BY_KEY, match: { path: "/optional" }, missing: "skip" },
  pairs: { ...THREE, match: { path: "/pair" }, key: ["ip", "header:x-api-key"] },
  everyone: { ...THREE, match: { path: "/everyone" }, key: ["all"] },
  tenants: { ...THREE, match: { path: "/tenant" }, key: ["host"], usage: true },
  "login-ip": { match: false, limit: 5, window: "15m", count: "failures" },
  "login-account": { match: false, limit: 10, window: "1h", count: "failures" },
  paid: { match: false, limit: 3, window: "month", usage: true, on_failure: "closed" },
  emails: { ...THREE, match: false },
  partner: { ...THREE, match: false, allow: [OFFICE] },
};

describe.each(SETUPS)("%s", (setup) => {
  function worker(scope: Scope) {
    const limiter = setUpLimiter(setup, scope);
    const getUser = (request: Request) => new URL(request.url).searchParams.get("user") ?? "";
    const cost = (request: Request) => (request.headers.has("x-no-price") ? Number.NaN : 1);
    const paid = limiter.protect(() => new Response("ok"), "paid", { key: getUser, cost });

    const { fetch } = limiter.protect(async (request: Request, env: object, ctx: ExecutionContext) => {
      const { pathname } = new URL(request.url);
      if (pathname === "/paid") {
        return paid.fetch(request as never, env, ctx);
      }
      if (pathname !== "/guess") {
        return new Response("ok");
      }
      const keys = { "login-ip": request, "login-account": getUser(request) };
      const { rejection } = await limiter.attempt(keys, () => false, { failed: (isRight) => !isRight });
      return new Response(null, { status: rejection ? 429 : 200 });
    });
    return { limiter, fetch };
  }

  async function start() {
    const site = await deploy({ rules, worker, env: { ONECOUNT_ALLOW: "198.51.100.128/28, 2001:db8::7" } });
    const isolate = site.startIsolate();
    const { limiter } = isolate;

    async function count(isAllowed: (index: number) => Promise<boolean>): Promise<number> {
      let allowed = 0;
      for (let index = 0; index < TRIES; index += 1) {
        allowed += Number(await isAllowed(index));
      }
      return allowed;
    }
    /** A `$` in the path becomes the number of the request. */
    const send = (path: string, headers = {}, ip = OFFICE) =>
      count(async (index) => (await isolate.fetch(path.replace("$", `${index}`), { ip, headers })).ok);
    const call = (...args: Parameters<typeof limiter.limit>) =>
      count(async () => (await limiter.limit(...args)).success);
    const createRequest = (headers = {}, ip = OFFICE) => isolate.createRequest("/", { ip, headers });
    return { site, isolate, limiter, count, send, call, createRequest };
  }

  it("the office passes every rule that counts no account", async () => {
    const { send } = await start();
    for (const path of ["/page", "/guess?user=u$", "/search", "/optional", "/everyone", "/paid"]) {
      expect(await send(path), path).toBe(TRIES);
    }
    expect(await send("/pair", { "x-api-key": "k1" })).toBe(TRIES);
    expect(await send("/paid", { "x-no-price": "1" })).toBe(TRIES);

    expect([await send("/page", {}, HOME), await send("/guess?user=u$", {}, HOME)]).toEqual([3, 5]);
    expect([await send("/search", {}, HOME), await send("/everyone", {}, HOME)]).toEqual([0, 3]);
  });

  it("a call passes if its key has the listed address", async () => {
    const { call, createRequest } = await start();
    const request = createRequest({ "x-api-key": "k1" });
    for (const key of [OFFICE, `ip=${OFFICE}`, request, [request, "search"], [OFFICE, "search"]]) {
      expect(await call("emails", key)).toBe(TRIES);
    }
    expect(await call("emails", createRequest({}, "2001:db8::7"))).toBe(TRIES);
    expect([await call("pairs", request), await call("everyone", request)]).toEqual([TRIES, TRIES]);
    expect(await call("search", createRequest())).toBe(TRIES);
  });

  it("the office passes the bans of its network, also under the rules of accounts", async () => {
    const { site, limiter, send } = await start();
    for (const rule of ["*", "paid", "login-account"]) {
      await limiter.block(rule, "198.51.100.0/24", "1d", { network: true });
    }
    await site.advance(5 * SECOND);

    for (const path of ["/paid?user=u$", "/guess?user=u$", "/other"]) {
      expect(await send(path), path).toBe(TRIES);
    }
    expect(await send("/paid?user=u$", {}, "198.51.100.7")).toBe(0);
  });

  it("a rule's own allow list lifts the limits of accounts", async () => {
    const { call, createRequest } = await start();
    expect(await call("partner", "ann", { request: createRequest() })).toBe(TRIES);
  });

  it("an account gets no more guesses from the office than from elsewhere", async () => {
    const { send } = await start();
    expect(await send("/guess?user=ann")).toBe(10);
  });

  it("an account's limit applies in a middleware and in a call", async () => {
    const { send, call, createRequest } = await start();
    expect(await send("/search", { "x-api-key": "k1" })).toBe(3);
    expect(await send("/optional", { "x-api-key": "k1" })).toBe(3);
    expect(await call("search", createRequest({ "x-api-key": "k2" }))).toBe(3);
    expect(await call("emails", "ann", { request: createRequest() })).toBe(3);
    expect(await call("everyone", [createRequest(), "ann"])).toBe(3);
  });

  it("a second API key gains nothing", async () => {
    const { send, call, createRequest } = await start();
    const headers = { "x-api-key": "k1, k2" };
    expect([await send("/search", headers), await call("search", createRequest(headers))]).toEqual([0, 0]);
  });

  it("a banned or denied account stays rejected in the office", async () => {
    const { site, limiter, send } = await start();
    await limiter.block("login-account", "eve", "forever");
    await limiter.block("paid", "eve", "forever");
    await site.advance(5 * SECOND);

    expect([await send("/guess?user=eve"), await send("/paid?user=eve")]).toEqual([0, 0]);
    expect(await send("/page", { "x-api-key": "stolen" })).toBe(0);
  });

  it("a paid quota applies in the office, and is billed", async () => {
    const { site, limiter, send } = await start();
    expect([await send("/paid?user=ann"), await send("/tenant")]).toEqual([3, 3]);
    await site.advance(2 * MINUTE);
    expect(await limiter.usage("paid", "ann")).toMatchObject({ allowed: 3 });
  });

  it("a name that only starts with a listed address is counted", async () => {
    const { call } = await start();
    expect(await call("emails", `${OFFICE}/ann`)).toBe(3);
  });

  it("a listed address as a name does not lift the site-wide ban of the caller", async () => {
    const { site, limiter } = await start();
    await limiter.block("*", HOME, "1d");
    await site.advance(5 * SECOND);
    expect(await limiter.limitAll({ pages: HOME, emails: OFFICE })).toMatchObject({ reason: "blocked" });
  });

  it("the service binding exempts the option ip only as a key", async () => {
    const { isolate, count } = await start();
    const call = (key: string) =>
      count(async () => (await isolate.service.limit({ rule: "emails", key, ip: OFFICE })).success);
    expect([await call("ann"), await call(OFFICE)]).toEqual([3, TRIES]);
  });
});

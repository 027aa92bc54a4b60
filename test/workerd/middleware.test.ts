/** Behavior that the middlewares for plain handlers, Hono and itty-router share, and the particulars of each. */

import { createExecutionContext } from "cloudflare:test";
import { env, withExports } from "cloudflare:workers";
import { type Context, Hono } from "hono";
import { Router } from "itty-router";
import { describe, expect, it, vi } from "vitest";
import { rateLimit } from "../../presets/hono.ts";
import { rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { createLimiter, type LimitResult } from "../../presets/library.ts";
import { captureLog, getStatuses } from "./black-box.ts";
import { type Callbacks, FRAMEWORKS, freshApp, getFetch } from "./fresh-app.ts";
import { createRule, createRuleName } from "./fresh-worker.ts";

const ONE = { rules: { test: createRule({ limit: 1, threshold: 1 }) } };
/** For tests that read the error log, which must not report that another test's rule has the same name. */
const UNIQUE = { rules: { [createRuleName()]: ONE.rules.test } };
const TWO = { rules: { test: createRule({ limit: 2, threshold: 1 }) } };

const isHealthCheck: Callbacks["skip"] = (_context, { request }) => request.url.endsWith("/health");
/** A function's context is Hono's `c`, or else the request. */
const getUrl = (context: unknown): string =>
  (context as Partial<Context>).req?.url ?? (context as Request).url;

describe.each(Object.entries(FRAMEWORKS))("%s", (_name, createFetch) => {
  it("allows requests up to the limit with quota headers, and rejects further ones before the handler runs", async () => {
    const app = freshApp(createFetch(TWO));
    const first = await app.fetch("/a");
    expect(first.headers.get("RateLimit-Policy")).toBe('"test";q=2;w=2592000');
    expect(first.headers.get("RateLimit")).toMatch(/^"test";r=1;t=\d+$/);
    expect(await first.json()).toEqual({ path: "/a", over: null });
    expect((await app.fetch()).status).toBe(200);
    const denied = await app.fetch();
    expect(denied.status).toBe(429);
    expect(denied.headers.get("RateLimit")).toBe(`"test";r=0;t=${denied.headers.get("Retry-After")}`);
    expect(await denied.json()).toMatchObject({ title: "Quota exceeded" });
  });

  it("rejects every request under a limit of 0, and logs a warning", async () => {
    const warned = vi.spyOn(console, "warn").mockImplementation(() => undefined);
    const app = freshApp(createFetch({ rules: { a: { match: { path: "/**" }, limit: 0, window: "1m" } } }));
    const denied = await app.fetch();
    expect([denied.status, denied.headers.get("RateLimit-Policy")]).toEqual([429, '"a";q=0;w=60']);
    expect(await denied.json()).toMatchObject({ detail: "Rate limit exceeded: 0 requests per minute." });
    expect(warned.mock.calls.join()).toContain('"event":"denies-all"');
  });

  it("matches requests and selects plans by header patterns", async () => {
    const limits = { by: "header:x-tenant", like: { "acme-*": 2 } };
    const match = { headers: { "user-agent": { like: "*bot*" } } };
    const app = freshApp(
      createFetch({ rules: { test: createRule({ limit: 1, threshold: 1, match, limits }) } }),
    );
    const policyFor = async (agent: string, tenant: string) => {
      const { headers } = await app.fetch("/", { headers: { "User-Agent": agent, "X-Tenant": tenant } });
      return headers.get("RateLimit-Policy")?.replace(/;w.*/, "");
    };
    expect(await policyFor("Googlebot/2.1", "acme-7")).toBe('"test";q=2');
    expect(await policyFor("Googlebot/2.1", "other")).toBe('"test";q=1');
    expect(await policyFor("curl", "acme-7")).toBeUndefined();
  });

  it("charges only the statuses that a rule counts, and reports the remaining quota accordingly", async () => {
    const rules = { test: createRule({ limit: 2, threshold: 1, count: { status: [401, "5xx"] } }) };
    const app = freshApp(createFetch({ rules }));
    const results: [number, string | undefined][] = [];
    for (const status of [200, 404, 401, 200, 500, 200]) {
      const response = await app.fetch(`/?status=${status}`);
      results.push([response.status, /r=(\d)/.exec(response.headers.get("RateLimit") ?? "")?.[1]]);
    }
    expect(results).toEqual([
      [200, "2"],
      [404, "2"],
      [401, "1"],
      [200, "1"],
      [500, "0"],
      [429, "0"],
    ]);
  });

  it("holds a concurrency slot until the response body has been read", async () => {
    const rules = {
      one: { match: { path: "/**" }, limit: 1, algorithm: "concurrent", hold_max: "1h", deadline: "10s" },
    } as const;
    const app = freshApp(createFetch({ rules }));
    // A short body of known length would end at once, because the runtime reads one chunk ahead.
    const first = await app.fetch("/stream");
    const reader = first.body?.getReader();
    expect(first.headers.get("RateLimit-Policy")).toBe('"one";q=1;qu="concurrent-requests"');
    let isDecided = false;
    const second = app.fetch("/b").finally(() => {
      isDecided = true;
    });
    // Another client's request completes in the meantime.
    expect(await (await app.fetch("/c", { ip: "203.0.113.10" })).json()).toEqual({ path: "/c", over: null });
    expect(isDecided).toBe(false);
    expect(new TextDecoder().decode((await reader?.read())?.value)).toBe("a");
    expect(await reader?.read()).toMatchObject({ done: true });
    expect((await second).status).toBe(200);
  });

  it("accepts RULES as a JSON string, and the headers option", async () => {
    const app = freshApp(createFetch({ headers: "legacy" }), { RULES: JSON.stringify(TWO.rules) });
    const { headers } = await app.fetch();
    expect([headers.get("RateLimit"), headers.get("X-RateLimit-Limit")]).toEqual([null, "2"]);
  });

  it("prefers the options headers and corsOrigins to their variables", async () => {
    const options = { ...ONE, headers: "legacy", corsOrigins: "https://a.example" } as const;
    const app = freshApp(createFetch(options), {
      HEADERS: "draft-12",
      CORS_ORIGINS: "none",
    });
    const headers = { Origin: "https://a.example" };
    expect((await app.fetch("/", { headers })).headers.get("X-RateLimit-Limit")).toBe("1");
    const denied = await app.fetch("/", { headers });
    expect([denied.status, denied.headers.get("Access-Control-Allow-Origin")]).toEqual([429, headers.Origin]);
  });

  it("returns the response of onDenied, and adds the headers that it does not set", async () => {
    let denial: LimitResult | undefined;
    const onDenied: Callbacks["onDenied"] = (context, result) => {
      denial = result;
      const { pathname } = new URL(getUrl(context));
      return new Response(`slow down: ${pathname}`, { status: 420, headers: { RateLimit: "mine" } });
    };
    const app = freshApp(createFetch(ONE, { onDenied }));
    await app.fetch();
    const response = await app.fetch("/b");
    expect([response.status, await response.text()]).toEqual([420, "slow down: /b"]);
    expect(response.headers.get("RateLimit")).toBe("mine");
    expect(response.headers.get("Content-Type")).toMatch(/^text\/plain/);
    expect(response.headers.get("Retry-After")).toBe(String(denial?.retryAfter));
    expect(denial).toMatchObject({
      success: false,
      rule: "test",
      reason: "limit",
      source: expect.stringMatching(/^(owner|local)$/),
    });
  });

  it("counts by the results of the functions key and cost, which receive the rule's name", async () => {
    const callbacks: Callbacks = {
      key: (_context, { request, rule }) => (rule === "test" ? request.headers.get("x-user") : undefined),
      cost: (_context, { request }) => Number(request.headers.get("x-cost") ?? 1),
    };
    const app = freshApp(createFetch({ rules: { test: createRule({ limit: 3, threshold: 1 }) } }, callbacks));
    const sendAs = async (user: string, cost: number) =>
      (await app.fetch("/", { headers: { "x-user": user, "x-cost": String(cost) } })).status;
    expect([await sendAs("ann", 3), await sendAs("ann", 1), await sendAs("bob", 1)]).toEqual([200, 429, 200]);
    // Without a key from the function, the rule's own key applies.
    expect((await app.fetch("/")).status).toBe(200);
  });

  it("calls key and cost once for each rule of a request", async () => {
    const calls: string[] = [];
    const callbacks: Callbacks = {
      key: (_context, { request, rule }) => calls.push(`key ${rule} ${request.url.slice(-1)}`),
      cost: (_context, { request, rule }) => calls.push(`cost ${rule} ${request.url.slice(-1)}`) && 1,
    };
    // The lease request and the key's label both read the key again.
    const rules = { a: createRule({ threshold: 1 }), b: createRule({ threshold: 1 }) };
    const app = freshApp(createFetch({ rules }, callbacks), { KEY_DISPLAY: "plain" });
    for (const path of ["/1", "/2"]) {
      expect((await app.fetch(path)).status).toBe(200);
    }
    expect(calls.toSorted()).toEqual([
      ...["cost a 1", "cost a 2", "cost b 1", "cost b 2"],
      ...["key a 1", "key a 2", "key b 1", "key b 2"],
    ]);
  });

  it("rejects a cost above the limit without counting it", async () => {
    const cost: Callbacks["cost"] = (_context, { request }) =>
      request.url.endsWith("/huge") ? Number.MAX_SAFE_INTEGER : 1;
    const rules = { test: createRule({ limit: 3, threshold: 2, grace: 0, cost: 2 }) };
    const app = freshApp(createFetch({ rules }, { cost }));
    const statuses: number[] = [];
    for (const path of ["/huge", "/"]) {
      statuses.push((await app.fetch(path)).status);
    }
    expect(statuses).toEqual([429, 200]);
    // The response reports the remaining quota, but no time to retry.
    const denied = await app.fetch("/huge");
    expect([denied.status, denied.headers.get("Retry-After")]).toEqual([429, null]);
    expect(denied.headers.get("RateLimit")).toMatch(/^"test";r=1;t=\d+$/);
    expect(await denied.json()).toMatchObject({
      detail: expect.stringContaining("costs more than the quota can cover"),
    });
  });

  it("allows a skipped request without counting it or adding headers", async () => {
    const app = freshApp(createFetch(ONE, { skip: isHealthCheck }));
    for (let request = 0; request < 3; request += 1) {
      const response = await app.fetch("/health");
      expect([response.status, response.headers.get("RateLimit")]).toEqual([200, null]);
    }
    expect((await app.fetch("/")).headers.get("RateLimit")).toContain("r=0");
  });

  it("ignores a callback that throws, and logs that once", async () => {
    const errors = captureLog("error");
    const boom = () => {
      throw new Error("boom");
    };
    const app = freshApp(createFetch(UNIQUE, { onDenied: boom, key: boom, cost: boom, skip: boom }));
    expect(await getStatuses(app, 3)).toEqual([200, 429, 429]);
    expect(errors.map(({ callback, problem }) => [callback, problem]).toSorted()).toEqual(
      ["cost", "key", "onDenied", "skip"].map((name) => [name, "threw Error: boom"]),
    );
  });

  it("ignores a callback that rejects or returns an invalid value, and logs that", async () => {
    const errors = captureLog("error");
    const later = async () => Promise.reject(new Error("late"));
    const wrong = { onDenied: () => "no", key: later, cost: later, skip: async () => "no" } as object;
    const app = freshApp(createFetch(UNIQUE, wrong));
    expect(await getStatuses(app, 3)).toEqual([200, 429, 429]);
    expect(errors.map(({ problem }) => problem).toSorted()).toEqual([
      'returned "no", not a Response',
      'returned "no", not a boolean',
      "threw Error: late",
      "threw Error: late",
    ]);
  });

  it("uses the Worker's exported Durable Object classes if they have no binding", async () => {
    const errors = captureLog("error");
    const app = freshApp(createFetch(UNIQUE), { KEY_OWNER: undefined, REGION_HUB: undefined });
    expect([(await app.fetch()).status, (await app.fetch()).status]).toEqual([200, 429]);
    expect(errors).toEqual([]);
  });

  it("counts locally without Durable Objects, and logs the missing configuration once", async () => {
    const errors = captureLog("error");
    const app = freshApp(createFetch(UNIQUE), { KEY_OWNER: undefined, REGION_HUB: undefined });
    // A Worker whose configuration declares no class has empty exports.
    const fetch = (): Promise<Response> => withExports({}, () => app.fetch()) as Promise<Response>;
    for (const status of [200, 429, 429]) {
      expect((await fetch()).status).toBe(status);
    }
    expect(errors).toMatchObject([{ event: "bad-config" }]);
    const message = String(errors[0]?.problems);
    for (const part of [
      '\n"exports": { "KeyOwner": { "type": "durable-object", "storage": "sqlite" } }\n',
      '\n{ "tag": "v2", "new_sqlite_classes": ["KeyOwner"] }\n',
      'export { KeyOwner } from "onecount";',
    ]) {
      expect(message).toContain(part);
    }
    expect(message).not.toContain("compatibility_date");
  });

  it("with FAIL_CLOSED_ON_BAD_CONFIG and invalid rules, returns 503 to all requests, also those that a function would skip", async () => {
    const app = freshApp(createFetch({}, { skip: isHealthCheck }), {
      RULES: { bad: createRule({ limit: -1 }) },
      FAIL_CLOSED_ON_BAD_CONFIG: "true",
    });
    expect([(await app.fetch("/")).status, (await app.fetch("/health")).status]).toEqual([503, 503]);
  });

  it("sets the tag header on a request over the limit, and removes a forged one", async () => {
    const rule = createRule({ limit: 1, threshold: 1, action: { kind: "tag", header: "x-over" } });
    const app = freshApp(createFetch({ rules: { test: rule } }, { skip: isHealthCheck }));
    const over = async (path: string) =>
      ((await (await app.fetch(path, { headers: { "x-over": "forged" } })).json()) as { over: unknown }).over;
    expect([await over("/"), await over("/"), await over("/health")]).toEqual([null, "test", null]);
  });
});

describe("limiter.protect", () => {
  it("accepts a fetch function as the handler", async () => {
    const app = freshApp(createLimiter(ONE).protect(() => new Response("hello")).fetch as never);
    expect([await (await app.fetch()).text(), (await app.fetch()).status]).toEqual(["hello", 429]);
  });

  it("passes every other handler through, with its own `this`", () => {
    class Handler {
      readonly #name = "mine";
      fetch = () => new Response(this.#name);
      scheduled() {
        return this.#name;
      }
      queue = () => this.#name;
    }
    const wrapped = createLimiter(ONE).protect(new Handler() as object as ExportedHandler);
    const { scheduled, queue } = wrapped as unknown as { scheduled: () => string; queue: () => string };
    expect([scheduled(), queue()]).toEqual(["mine", "mine"]);
  });

  it("propagates the handler's errors", async () => {
    const boom = () => {
      throw new Error("the handler failed");
    };
    await expect(freshApp(createLimiter(ONE).protect(boom).fetch as never).fetch()).rejects.toThrow(
      "the handler failed",
    );
  });
});

describe("the middleware", () => {
  it("responds with 400 to an invalid URL, which no rule could match", async () => {
    const { fetch } = createLimiter(ONE).protect(() => new Response("passed"));
    const request = new Request("https://site.example/");
    Object.defineProperty(request, "url", { value: "https://a b/" });
    const response = await fetch(request as never, env, createExecutionContext());
    expect(response.status).toBe(400);
  });
});

describe("rateLimit for itty-router", () => {
  it("limits if the router is called without a context", async () => {
    const errors = captureLog("error");
    const router = Router({ ...ittyRateLimit(createLimiter(UNIQUE)) });
    router.all("*", () => new Response("hello"));
    const app = freshApp((request, bindings) => router.fetch(request, bindings));
    expect(await getStatuses(app, 3)).toEqual([200, 429, 429]);
    expect(errors).toEqual([]);
  });

  it("passes on a route's result that is not a Response, invents none for a missing route, and counts both", async () => {
    const result = { ok: true };
    const router = Router({ ...ittyRateLimit(createLimiter(TWO)) }).get("/object", () => result);
    const app = freshApp(router.fetch);
    expect(await app.fetch("/object")).toBe(result);
    expect(await app.fetch("/missing")).toBeUndefined();
    expect((await app.fetch("/object")).status).toBe(429);
  });
});

describe("rateLimit for Hono", () => {
  it("adds quota headers to error responses and to 404s", async () => {
    const app = new Hono();
    app.use(rateLimit(createLimiter(TWO)));
    app.get("/boom", () => {
      throw new Error("boom");
    });
    app.onError(() => new Response("failed", { status: 500 }));
    const limitedApp = freshApp(getFetch(app));
    const responses = [
      await limitedApp.fetch("/boom"),
      await limitedApp.fetch("/nowhere"),
      await limitedApp.fetch("/"),
    ];
    expect(responses.map(({ status, headers }) => [status, headers.get("RateLimit")?.slice(0, 11)])).toEqual([
      [500, '"test";r=1;'],
      [404, '"test";r=0;'],
      [429, '"test";r=0;'],
    ]);
  });

  it("tags a request whose body has already been read", async () => {
    const app = new Hono();
    app.use(async (c, next) => {
      await c.req.text();
      await next();
    });
    const rule = createRule({ limit: 1, threshold: 1, action: { kind: "tag", header: "x-over" } });
    app.use(rateLimit(createLimiter({ rules: { test: rule } })));
    app.post("/", async (c) => c.text(`${await c.req.text()} ${c.req.raw.headers.get("x-over")}`));
    const limitedApp = freshApp(getFetch(app));
    const post = async () => (await limitedApp.fetch("/", { method: "POST", body: "body" })).text();
    expect([await post(), await post()]).toEqual(["body null", "body test"]);
  });
});

it.each([
  [401, [502, 502, 502]],
  [502, [502, 429, 429]],
])(
  "a plain handler that throws counts as a 502, under a rule that counts the status %i",
  async (counted, expected) => {
    const rules = { test: createRule({ limit: 1, threshold: 1, count: { status: counted } }) };
    const fails = (): Response => {
      throw new Error("the handler failed");
    };
    const handler = createLimiter({ rules }).protect(fails);
    const app = freshApp((request, bindings, ctx) =>
      Promise.resolve(getFetch(handler)(request, bindings, ctx)).catch(
        () => new Response(null, { status: 502 }),
      ),
    );
    expect(await getStatuses(app, 3)).toEqual(expected);
  },
);

/** What `createLimiter` and its middlewares check at startup, and limiters that are created in handlers. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import {
  createLimiter,
  type DecisionEvent,
  type Limiter,
  LimiterError,
  toHeaders,
  toResponse,
} from "../../presets/core.ts";
import { rateLimit } from "../../presets/hono.ts";
import { rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { countAllowed } from "../count-allowed.ts";
import { FRAMEWORKS, freshApp, getFetch } from "./fresh-app.ts";

const rule = { limit: 2, window: "30d", deadline: "10s" } as const;
const handler = (): Response => new Response("ok");

/** Each call has its own secret, and therefore its own limiter and counters. */
const createEnv = (variables: object = {}) => ({
  ...env,
  RULES: undefined,
  KEY_SECRET: crypto.randomUUID(),
  ...variables,
});

it.each(["limit", "peek", "reserve"] as const)(
  "%s reads a request as the middleware does",
  async (method) => {
    const limits = { by: "header:x-plan", pro: 5 } as const;
    const limiter = createLimiter({
      env: createEnv(),
      rules: { api: { ...rule, key: ["header:x-api-key"], missing: "deny", limits } },
    });
    const call = (init: RequestInit) => limiter[method]("api", new Request("https://example.com/", init));
    expect(await call({ headers: { "x-api-key": "k1", "x-plan": "pro" } })).toMatchObject({
      success: true,
      limit: 5,
    });
    expect(await call({})).toMatchObject({ success: false, reason: "denied" });
    const preflight = { method: "OPTIONS", headers: { "Access-Control-Request-Method": "POST" } };
    expect(await countAllowed(3, () => call(preflight))).toBe(3);
  },
);

it("toHeaders and toResponse follow the limiter's style of headers", async () => {
  const limiter = createLimiter({
    env: createEnv(),
    headers: "legacy",
    rules: { api: { ...rule, exact: true } },
  });
  const result = await limiter.limit("api", "ann", { cost: 2 });
  expect(toHeaders(result)).toEqual({
    "X-RateLimit-Limit": "2",
    "X-RateLimit-Remaining": "0",
    "X-RateLimit-Reset": expect.stringMatching(/^\d{10}$/),
  });

  const { status, headers } = toResponse(await limiter.limit("api", "ann"));
  expect([status, headers.get("X-RateLimit-Remaining"), headers.has("RateLimit")]).toEqual([429, "0", false]);
});

it.each([
  [413, "a length above the maximum", () => "x".repeat(101)],
  [411, "an unknown length", () => new ReadableStream()],
  [429, "a length above the limit", () => "x".repeat(51)],
])("toResponse has a middleware's %i for an upload of %s", async (status, _, createBody) => {
  const cost = { by: "header:content-length", max: 100 } as const;
  const bindings = createEnv();
  const limiter = createLimiter({
    env: bindings,
    rules: { uploads: { ...rule, limit: 100, limits: { by: "header:x-plan", small: 50 }, cost } },
  });
  const headers = { "CF-Connecting-IP": "203.0.113.9", "x-plan": "small" };
  const upload = () => new Request("https://example.com/", { method: "POST", headers, body: createBody() });
  const send = (options: object) =>
    limiter
      .protect(handler, "uploads", options)
      .fetch(upload() as never, bindings as never, createExecutionContext());

  const expected = await send({});
  const { title } = await expected.json<{ title: string }>();
  const attempt = await limiter.attempt({ uploads: upload() }, handler, { failed: () => true });
  const responses = [
    toResponse(await limiter.limit("uploads", upload())),
    toResponse(await limiter.peek("uploads", upload())),
    toResponse(await limiter.reserve("uploads", "ann", { request: upload() })),
    toResponse(attempt.rejection as never),
    await send({ onDenied: (_: unknown, result: never) => toResponse(result) }),
  ];
  expect(expected.status).toBe(status);
  for (const response of responses) {
    expect([response.status, response.headers.has("Retry-After")]).toEqual([status, false]);
    expect(await response.json()).toMatchObject({ title, status });
  }
});

it("unban lifts the automatic ban of a client's preflights", async () => {
  const limiter = createLimiter({
    env: createEnv(),
    rules: { api: { ...rule, exact: true, block_for: "1d" } },
  });
  const headers = { "Access-Control-Request-Method": "POST", "CF-Connecting-IP": "203.0.113.9" };
  const preflight = () =>
    limiter.limit("api", new Request("https://example.com/", { method: "OPTIONS", headers }));
  expect(await countAllowed(3, preflight)).toBe(2);
  expect(await limiter.unban("api", "203.0.113.9")).toMatchObject({ found: true });
  expect(await limiter.unban("api", "203.0.113.9")).toMatchObject({ found: false });
});

describe("at startup", () => {
  it.each([
    [{ rules: { api: { limit: 5, window: "1 hr" } } }, /"api", window/],
    [{ rules: { api: { limit: 5 } } }, /"api", window/],
    [{ rules: { api: { ...rule, mode: "enforced" } } }, /"api", mode/],
    [{ rules: { api: { ...rule, key: ["user"] } } }, /"api", key/],
    [{ rules: { api: { ...rule, algorithm: "sliding" } } }, /"api", algorithm/],
    [{ rules: { api: { ...rule, treshold: 1 } } }, /treshold/],
    [{ rules: { api: { ...rule, usage: true } } }, /needs the usage plug-in.*"onecount\/site"/],
    [{ rules: { a: { limit: -1, window: "1m" }, b: {} } }, /"a", limit[\s\S]*"b", window/],
    [{ rules: { "two words": rule } }, /name/],
    [{ rules: { api: undefined } }, /"api": expected an object/],
    [{ rules: [{ name: "api", ...rule }] }, /rules: expected an object/],
    [{ login: rule }, /expected one of rules, .*got "login"/],
    [{ headers: "draft-99" }, /headers: expected one of/],
    [{ corsOrigins: "example.com" }, /example\.com/],
    [{ allow: ["192.0.2.0/24", "office"] }, /allow: expected .* IP addresses .*, got "office"/],
    [{ plugins: [{}] }, /plugins\[0\]/],
    [{ reconnectAfterCalls: 0 }, /reconnectAfterCalls/],
    [null, /expected an object/],
  ])("createLimiter(%j) throws", (options, message) => {
    const create = () => createLimiter(options as never);
    expect(create).toThrow(message);
    expect(create).toThrow(expect.objectContaining({ name: "LimiterError", code: "invalid-config" }));
  });

  it("createLimiter names a value that cannot be serialized", () => {
    const circular: Record<string, unknown> = { ...rule, limit: 5n };
    circular.match = circular;
    expect(() => createLimiter({ rules: { api: circular as never } })).toThrow(
      /"api", limit: expected an integer/,
    );
  });

  it.each([
    [[], /none of the rules login, api has "match"/],
    [[{ key: () => "k" }], /none of the rules/],
    [[5], /expected the name of a rule/],
    [["login", { keys: () => "k" }], /got "keys"/],
    [["login", { key: "ip" }], /key: expected a function/],
    [["login", { rules: { api: {} } }], /expected one of the middleware's rules \(login\), got "api"/],
    [["login", { rules: { login: { costs: () => 1 } } }], /got "costs"/],
    [["login", { timeoutMs: 0 }], /timeoutMs/],
    [["login", { timeoutMs: "1s" }], /timeoutMs: expected a number from 1 to 60000, got "1s"/],
  ])("a middleware with the arguments %j throws", (args, message) => {
    const limiter = createLimiter({ rules: { login: rule, api: rule } });
    for (const create of [rateLimit, ittyRateLimit]) {
      expect(() => Reflect.apply(create, undefined, [limiter, ...args])).toThrow(message);
    }
    expect(() => Reflect.apply(limiter.protect, undefined, [handler, ...args])).toThrow(message);
  });

  it("a middleware without a limiter throws", () => {
    for (const create of [rateLimit, ittyRateLimit]) {
      expect(() => Reflect.apply(create, undefined, ["login"])).toThrow(
        /expected a limiter from createLimiter/,
      );
    }
  });
});

describe("the variable RULES", () => {
  const RULES = { site: { ...rule, match: { path: "/**" } } };

  it("is all that createLimiter() needs", async () => {
    const app = freshApp(getFetch(createLimiter().protect(handler)), { RULES });
    expect(await countAllowed(3, () => app.fetch())).toBe(2);
  });

  it("is reported as missing if there are no rules in code either", async () => {
    const error = vi.spyOn(console, "error").mockImplementation(() => {});
    const rejected = await createLimiter({ env: createEnv() })
      .limit("site", "k")
      .catch((reason: unknown) => reason);
    expect(rejected).toBeInstanceOf(LimiterError);
    expect(rejected).toMatchObject({ code: "invalid-config", message: expect.stringContaining("RULES") });
    error.mockRestore();
  });

  it("cannot be checked at startup, so a middleware logs an unknown name", async () => {
    const error = vi.spyOn(console, "error").mockImplementation(() => {});
    await freshApp(getFetch(createLimiter().protect(handler, "sight")), { RULES }).fetch();
    expect(String(error.mock.calls)).toContain("names the unknown rule");
    error.mockRestore();
  });
});

it("counters survive an edit of the rule, and the variable RULE_IDS", async () => {
  const bindings = createEnv();
  expect(
    await countAllowed(3, () => createLimiter({ rules: { api: rule }, env: bindings }).limit("api", "k")),
  ).toBe(2);
  const edited = createLimiter({
    rules: { api: { ...rule, limit: 5, limits: { pro: 9 }, match: { path: "/v2/*" } } },
    env: { ...bindings, RULE_IDS: {} },
  });
  expect(await countAllowed(5, () => edited.limit("api", "k"))).toBe(3);
});

it("a limiter that is created for each call keeps its local counters, also under a derived rule", async () => {
  const bindings = createEnv();
  const create = () => createLimiter({ rules: { api: { ...rule, limit: 12 } }, env: bindings });
  expect(await countAllowed(14, () => create().limit("api", "k"))).toBe(12);
  expect(await countAllowed(14, () => create().limit("api", "k", { window: "29d" }))).toBe(12);
});

it("a local refund reports the quota of the client's plan, unless the call names another", async () => {
  // The clock stands still, so the request stays in the window.
  const now = vi.spyOn(Date, "now").mockReturnValue(Date.now());
  onTestFinished(() => now.mockRestore());
  const api = {
    ...rule,
    window: "1m",
    limit: 100,
    threshold: 20,
    limits: { pro: 1_000, team: 2_000 },
  } as const;
  const limiter = createLimiter({ rules: { api }, env: createEnv() });
  await limiter.limit("api", "k", { plan: "pro", cost: 5 });
  expect(await limiter.refund("api", "k")).toMatchObject({ source: "local", limit: 1_000, remaining: 996 });
  expect(await limiter.refund("api", "k", { plan: "team" })).toMatchObject({
    limit: 2_000,
    remaining: 1_997,
  });
});

it("a limiter's only rule needs no match, in every framework", async () => {
  const create = (): Limiter => createLimiter({ rules: { site: rule } });
  const router = AutoRouter({ ...ittyRateLimit(create()) }).all("*", handler);
  for (const app of [
    create().protect(handler),
    new Hono().use(rateLimit(create())).all("*", handler),
    router,
  ]) {
    const limitedApp = freshApp(getFetch(app));
    expect(await countAllowed(3, () => limitedApp.fetch())).toBe(2);
  }
});

it("costAfter works in a middleware that is created after the limiter's first call", async () => {
  const bindings = createEnv();
  const limiter = createLimiter({ rules: { api: { ...rule, limit: 10 } }, env: bindings });
  await limiter.limit("api", "k");
  const { fetch } = limiter.protect(handler, "api", { key: () => "k", costAfter: () => 9 });
  const send = async () =>
    fetch(new Request("https://site.example") as never, bindings as never, createExecutionContext());
  expect(await countAllowed(2, send)).toBe(1);
});

it("observers see calls, and other handlers pass through protect", async () => {
  const events: DecisionEvent[] = [];
  const plugins = [{ name: "test", onDecision: (event: DecisionEvent) => events.push(event) }];
  const limiter = createLimiter({ rules: { api: rule }, plugins, env: createEnv() });
  const worker = limiter.protect({
    fetch: handler,
    scheduled: async () => void (await limiter.limit("api", "k", { cost: 2 })),
  });
  await worker.scheduled();
  await vi.waitFor(() => expect(events).toMatchObject([{ allowed: true, rule: "api", cost: 2 }]));
});

describe("with an unreachable owner", () => {
  const fail = (): never => {
    throw new Error("unreachable");
  };
  const createBroken = (on_failure: "local" | "closed") =>
    createLimiter({
      rules: { api: { ...rule, deadline: "50ms", on_failure } },
      env: createEnv({ KEY_OWNER: { getByName: fail, get: fail, idFromName: (name: string) => name } }),
    });

  it("limit follows on_failure, and the other methods throw", async () => {
    const local = createBroken("local");
    expect(await local.limit("api", "k")).toMatchObject({ success: true, source: "fallback" });
    expect(await local.limit("api", "k", { cost: 0 })).toMatchObject({ success: true, source: "fallback" });
    const calls: ((rule: "api", key: string) => Promise<unknown>)[] = [
      local.peek,
      local.reset,
      local.reserve,
    ];
    for (const call of calls) {
      await expect(call("api", "k")).rejects.toMatchObject({ name: "LimiterError", code: "unavailable" });
    }
    const closed = createBroken("closed");
    for (const cost of [1, 0]) {
      expect(await closed.limit("api", "k", { cost })).toMatchObject({
        success: false,
        reason: "unavailable",
        retryAfter: 1,
      });
    }
  });
});

describe("while the Secrets Store cannot be read", () => {
  const KEY_SECRET = { get: () => Promise.reject(new Error("the store is down")) };
  const rules = { open: rule, closed: { ...rule, on_failure: "closed" } } as const;

  it("limit counts locally unless a rule fails closed, and the other methods throw", async () => {
    const limiter = createLimiter({ rules, env: createEnv({ KEY_SECRET }) });
    expect(await limiter.limit("open", "k")).toMatchObject({ success: true, source: "fallback", limit: 2 });
    expect(await limiter.limit("open", "k", { window: 10 })).toMatchObject({ success: true, rule: "open" });
    expect(await limiter.limitAll({ open: "k", closed: "k" })).toMatchObject({
      success: false,
      rule: "closed",
      reason: "unavailable",
    });
    await expect(limiter.peek("open", "k")).rejects.toMatchObject({ code: "unavailable" });
  });

  it("limit rejects nothing with ENFORCE = false", async () => {
    const limiter = createLimiter({ rules, env: createEnv({ KEY_SECRET, ENFORCE: "false" }) });
    expect((await limiter.limit("closed", "k")).success).toBe(true);
  });

  it("limit rejects with FAIL_CLOSED_ON_BAD_CONFIG", async () => {
    const limiter = createLimiter({
      rules,
      env: createEnv({ KEY_SECRET, FAIL_CLOSED_ON_BAD_CONFIG: "true" }),
    });
    expect(await limiter.limit("open", "k")).toMatchObject({ success: false, reason: "unavailable" });
  });

  it("a route's middleware fails closed only for its own rules, and calls `skip` and `onDenied`", async () => {
    const limiter = createLimiter({ rules });
    const app = new Hono()
      .get("/open", rateLimit(limiter, "open"), handler)
      .get("/closed", rateLimit(limiter, ["open", "closed"]), handler)
      .get("/skipped", rateLimit(limiter, "closed", { skip: () => true }), handler)
      .get(
        "/custom",
        rateLimit(limiter, "closed", { onDenied: (c, { reason }) => c.text(`${reason}`, 502) }),
        handler,
      );
    const limitedApp = freshApp(getFetch(app), createEnv({ KEY_SECRET }));
    const responses = await Promise.all(
      ["/open", "/closed", "/skipped", "/custom"].map((path) => limitedApp.fetch(path)),
    );
    expect(responses.map(({ status }) => status)).toEqual([200, 503, 200, 502]);
    expect(responses[1]?.headers.get("Retry-After")).toBe("1");
    expect(await responses[3]?.text()).toBe("unavailable");
  });

  describe.each(Object.entries(FRAMEWORKS))("%s", (_name, createFetch) => {
    const closed = { ...rule, on_failure: "closed" } as const;
    const RULES = {
      login: { match: { path: "/login" }, ...closed },
      trial: { match: { path: "/trial" }, ...closed, mode: "shadow" },
      tagged: { match: { path: "/**" }, ...rule, action: { kind: "tag", header: "x-over" } },
    };
    const open = (variables: object = {}) => freshApp(createFetch({}), { KEY_SECRET, RULES, ...variables });

    it("rejects only the requests that an enforced rule with on_failure = closed matches", async () => {
      const app = open();
      const responses = await Promise.all(["/login", "/trial", "/"].map((path) => app.fetch(path)));
      expect(responses.map(({ status }) => status)).toEqual([503, 200, 200]);
      expect((await open({ ENFORCE: "false" }).fetch("/login")).status).toBe(200);
    });

    it("still removes a tag header that the client has sent", async () => {
      const response = await open().fetch("/", { headers: { "x-over": "forged" } });
      expect(await response.json()).toEqual({ path: "/", over: null });
    });
  });

  it("with a secret of the wrong type, the other methods throw invalid-config", async () => {
    const limiter = createLimiter({ rules, env: createEnv({ KEY_SECRET: ["a"] }) });
    await expect(limiter.peek("open", "k")).rejects.toMatchObject({ code: "invalid-config" });
  });
});

it("a reservation that has given up waiting does not hold up a smaller one", async () => {
  const limiter = createLimiter({ rules: { tokens: { ...rule, limit: 100 } }, env: createEnv() });
  await (await limiter.reserve("tokens", "user", { cost: 60 })).settle();
  expect((await limiter.reserve("tokens", "user", { cost: 41, wait: 0.05 })).success).toBe(false);
  expect((await limiter.reserve("tokens", "user", { cost: 40 })).success).toBe(true);
});

/** Sends requests that Hono and a rule could read differently, to an embedded limiter and through `connectLimiter`. */
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../scripts/entries.ts";
import { sendOnWire } from "./wire.ts";
import { startWorkers } from "./workers.ts";

const path = (file: string): string => JSON.stringify(join(ROOT, file));
const ONE = { limit: 1, window: "1d", deadline: "10s" };
const RULES = {
  paths: { ...ONE, match: { path: ["/api/*", "/users/:id/invite"] } },
  search: { ...ONE, match: { path: "/search", methods: ["GET"] } },
  session: { ...ONE, match: { path: "/session" }, key: ["cookie:session"] },
  project: { ...ONE, match: { path: "/project" }, key: ["query:id"] },
  streamed: { ...ONE, match: false, usage: true },
  priced: { ...ONE, match: false, on_failure: "closed" },
  account: { ...ONE, match: false, key: ["header:x-customer"] },
  tenant: { ...ONE, match: false },
};
const APPLICATION = `import { Hono } from ${path("node_modules/hono/dist/index.js")};
  import { rateLimit } from ${path("presets/hono.ts")};
  import { AutoRouter } from ${path("node_modules/itty-router/index.mjs")};
  import { rateLimit as limitItty } from ${path("presets/itty.ts")};
  const itty = AutoRouter()
    .all("/itty/params/:id", limitItty(limiter, "tenant", { key: (request) => request.params.id }), () => "served")
    .all("/itty/with-params/:id", limitItty(limiter, "tenant", { key: ({ id }) => id }), () => "served")
    .all("/itty/query", limitItty(limiter, "tenant", { key: (request) => request.query.id }), () => "served");
  const serve = (c) => c.text("served");
  const authenticate = (c, next) => (c.set("account", c.req.header("X-Customer") && "ann"), next());
  const addStream = (c, next) => (c.req.raw = new Request(c.req.raw, { body: ReadableStream.from([]) }), next());
  export default limiter.protect(new Hono()
    .all("/streamed", addStream, rateLimit(limiter, "streamed"), serve)
    .all("/priced", rateLimit(limiter, "priced", { cost: (c) => JSON.parse(c.req.query("order")).price }), serve)
    .all("/account", authenticate, rateLimit(limiter, "account", { key: (c) => c.get("account") ?? "guest" }), serve)
    .all("/hono/:id", rateLimit(limiter, "tenant", { key: (c) => c.req.param("id") }), serve)
    .all("/itty/*", (c) => itty.fetch(c.req.raw, c.env, c.executionCtx))
    .on(["GET", "POST"], ["/api/reports/:id", "/api/graphql/*", "/users/:id/invite", "/search", "/session", "/project"], serve));`;
const ENGINE = `import { createLimiter } from ${path("presets/library.ts")};
  export { KeyOwner } from ${path("presets/library.ts")};
  const limiter = createLimiter();`;
const host = {
  classes: ["KeyOwner"],
  variables: { KEY_SECRET: "c0ffee12345678900987654321eeff0c5a5b5c5d", RULES },
} as const;

const urls = await startWorkers({
  embedded: { ...host, code: ENGINE + APPLICATION },
  limiter: {
    ...host,
    code: `${ENGINE} import { serveLimiter } from ${path("presets/service.ts")};
      export class RateLimiter extends serveLimiter(limiter) {}
      export default {};`,
  },
  client: {
    code: `import { connectLimiter } from ${path("presets/service.ts")}; const limiter = connectLimiter(); ${APPLICATION}`,
    classes: [],
    limiter: "limiter",
    variables: {},
  },
});

describe.each(["embedded", "client"] as const)("%s", (setup) => {
  const send = async (method: string, path: string, headers = {}): Promise<number> =>
    (
      await sendOnWire(urls[setup] as string, {
        method,
        path,
        headers: { "CF-Connecting-IP": "192.0.2.1", ...headers },
      })
    ).status;

  it("a rule covers a path as Hono routes it", async () => {
    expect(await send("POST", "/api/reports/7")).toBe(200);
    for (const target of [
      "/api/reports/7\\..\\..\\..",
      "/users/7\\x/invite",
      "/api/graphql/../..",
      "/api/graphql/%2e%2e/%2E%2E",
    ]) {
      expect([target, await send("POST", target)]).toEqual([target, 429]);
    }
  });

  it("a rule for GET covers a WebSocket upgrade with another method", async () => {
    expect([await send("GET", "/search"), await send("POST", "/search")]).toEqual([200, 200]);
    expect(await send("POST", "/search", { Upgrade: "websocket" })).toBe(429);
  });

  it("a cookie that is sent twice counts by IP address, and a parameter is refused", async () => {
    expect(await send("GET", "/session", { Cookie: "session=a; session=b" })).toBe(200);
    expect(await send("GET", "/session", { Cookie: "session=c; session=d" })).toBe(429);
    expect(await send("GET", "/project?id=a&id=b")).toBe(403);
    for (const value of ["a", "b"]) {
      expect(await send("GET", "/session", { Cookie: `session=${value}` })).toBe(200);
      expect(await send("GET", `/project?id=${value}`)).toBe(200);
    }
  });

  it("a framework's empty stream is no body, but an announced one is", async () => {
    const preflight = { "Access-Control-Request-Method": "POST" };
    for (const status of [200, 429]) {
      expect(await send("OPTIONS", "/streamed", preflight)).toBe(200);
      expect(await send("OPTIONS", "/streamed", { ...preflight, "Transfer-Encoding": "chunked" })).toBe(
        status,
      );
    }
  });

  it("a rule that fails closed charges its own cost for a request without a price", async () => {
    expect(await send("GET", "/priced?order={")).toBe(503);
    for (const status of [200, 429]) {
      expect(await send("GET", "/priced?order={}")).toBe(status);
    }
  });

  it("a preflight counts if it has the rule's header, and not if a proxy has added one", async () => {
    const preflight = { Origin: "https://app.example", "Access-Control-Request-Method": "POST" };
    for (const status of [200, 429]) {
      expect(await send("OPTIONS", "/account", { ...preflight, "X-Customer": "k1" })).toBe(status);
      expect(await send("OPTIONS", "/account", { ...preflight, "X-Edge-Node": "fra7" })).toBe(200);
    }
  });

  it.each(["/hono/a", "/itty/params/b", "/itty/with-params/c", "/itty/query?id=d"])(
    "a proxy's header does not make a preflight count if the router supplies the key: %s",
    async (target) => {
      const preflight = { "Access-Control-Request-Method": "POST", "X-Edge-Node": "fra7" };
      for (const status of [200, 429]) {
        expect(await send("OPTIONS", target, preflight)).toBe(200);
        expect(await send("POST", target)).toBe(status);
      }
    },
  );
});

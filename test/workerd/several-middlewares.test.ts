/** A request counts once for each rule and key, however many middlewares it passes. */
import { createExecutionContext } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { AutoRouter } from "itty-router";
import { expect, it } from "vitest";
import { createLimiter, getLimitResult, REFUSE } from "../../presets/core.ts";
import { rateLimit } from "../../presets/hono.ts";
import { finishRateLimit, rateLimit as ittyRateLimit } from "../../presets/itty.ts";
import { captureLog } from "./black-box.ts";
import { freshApp, getFetch } from "./fresh-app.ts";

const RULE = { match: { path: "/*" }, limit: 6, window: "1h", deadline: "10s" } as const;
const ok = (): Response => new Response("ok");
const createEnv = () => ({ ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() });
const create = (api: object = RULE) =>
  createLimiter({ rules: { api: api as typeof RULE }, env: createEnv() });
type Router = Parameters<typeof getFetch>[0];

/** Sends eight requests, one after the other. */
async function countAllowed(router: Router): Promise<number> {
  const app = freshApp(getFetch(router));
  let allowed = 0;
  for (let index = 0; index < 8; index += 1) {
    allowed += Number((await (await app.fetch()).text()) === "ok");
  }
  return allowed;
}

it.each([
  ["no options", {}, {}, 6],
  ["two functions that return one key", { key: () => "ann" }, { key: async () => "ann" }, 6],
  ["the client's IP address as the second key", {}, { key: () => "203.0.113.9" }, 6],
  ["a second key", { key: () => crypto.randomUUID() }, { key: () => "ann" }, 6],
  ["a first one that skips", { skip: () => true }, {}, 6],
  ["a second one that refuses", {}, { key: (): typeof REFUSE => REFUSE }, 0],
  ["a cost in the first", { cost: () => 2 }, {}, 3],
  ["a cost in the second", {}, { cost: () => 1 }, 3],
  ["a cost after the response in the second", {}, { costAfter: () => 2 }, 2],
  ["a limit in the first", { limit: () => 7 }, {}, 7],
  ["the same limit in both", { limit: () => 4 }, { limit: () => 4 }, 4],
])("two middlewares with %s", async (_, first, second, allowed) => {
  const limiter = create();
  const app = new Hono().get("/", rateLimit(limiter, "api", first), rateLimit(limiter, "api", second), ok);
  expect(await countAllowed(app)).toBe(allowed);
});

it("enforces and reports a different limit in the second middleware", async () => {
  const warned = captureLog("warn");
  const limiter = create();
  const app = new Hono().get("/", rateLimit(limiter, "api", { limit: () => 0 }), ok);
  expect(await countAllowed(limiter.protect(app))).toBe(0);
  expect(warned).toMatchObject([
    { event: "misplaced-limiter", problem: expect.stringContaining("different limits") },
  ]);
});

it("charges the cost of one middleware once", async () => {
  const middleware = rateLimit(create(), "api", { cost: () => 2 });
  expect(await countAllowed(new Hono().use(middleware).get("/", middleware, ok))).toBe(3);
});

it("still applies the other rules of the second middleware", async () => {
  const limiter = createLimiter({ rules: { api: RULE, narrow: { ...RULE, limit: 4 } }, env: createEnv() });
  expect(await countAllowed(new Hono().get("/", rateLimit(limiter, "api"), rateLimit(limiter), ok))).toBe(4);
});

it("gives the handler the result and the tags of the middleware that has counted", async () => {
  const limiter = create({ ...RULE, warn_at: 0.1 });
  const app = new Hono().get("/", rateLimit(limiter, "api"), (c) =>
    c.json([getLimitResult(c)?.remaining, c.req.header("x-near-limit")]),
  );
  const response = await freshApp(getFetch(limiter.protect(app))).fetch("/", {
    headers: { "x-near-limit": "forged" },
  });
  expect(await response.json()).toEqual([5, "api"]);
});

it("removes a forged tag that only the second limiter sets", async () => {
  const app = new Hono().get("/", rateLimit(create({ ...RULE, warn_at: 0.9 }), "api"), (c) =>
    c.text(c.req.header("x-near-limit") ?? "none"),
  );
  const response = await freshApp(getFetch(create().protect(app))).fetch("/", {
    headers: { "x-near-limit": "forged" },
  });
  expect(await response.text()).toBe("none");
});

it.each([401, 200])("counts a failed login once if the first middleware sees status %i", async (status) => {
  const limiter = create({ ...RULE, count: { status: [401] } });
  const app = new Hono()
    .use(async (c, next) => {
      await next();
      c.res = new Response(c.res.body, { status });
    })
    .get("/", rateLimit(limiter, "api"), (c) => c.text("ok", 401));
  expect(await countAllowed(limiter.protect(app))).toBe(6);
});

it("takes and releases one slot in itty-router", async () => {
  const limiter = create({
    match: false,
    algorithm: "concurrent",
    limit: 1,
    hold_max: "1m",
    deadline: "10s",
  });
  const middleware = ittyRateLimit(limiter, "api");
  const router = AutoRouter({ finally: [finishRateLimit] }).all("*", middleware);
  expect(await countAllowed(router.get("/", middleware, ittyRateLimit(limiter, "api"), ok))).toBe(8);
});

it.each<[string, () => Router]>([
  ["protect", () => create().protect(ok)],
  ["Hono", () => new Hono().get("/", rateLimit(create(), "api"), ok)],
  ["itty-router", () => AutoRouter().get("/", ittyRateLimit(create(), "api"), ok)],
])("%s counts one Request object each time that it is sent", async (_, createRouter) => {
  const fetch = getFetch(createRouter());
  const [request, ctx] = [new Request("https://site.example/"), createExecutionContext()];
  expect(await countAllowed({ fetch: () => fetch(request, {}, ctx) })).toBe(6);
});

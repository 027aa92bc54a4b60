/** What a newcomer writes first either works, or fails with a message that says what to write. */
import { env } from "cloudflare:workers";
import { Hono } from "hono";
import { describe, expect, it } from "vitest";
import { createLimiter } from "../../presets/core.ts";
import { rateLimit } from "../../presets/hono.ts";
import { captureLog } from "./black-box.ts";
import { freshApp, getFetch } from "./fresh-app.ts";

const RULE = { match: { path: "/api/*" }, limit: 2, window: "1h", deadline: "10s" } as const;
const FROM_CLIENT = { headers: { "CF-Connecting-IP": "203.0.113.9" } };

const create = (fields: object = {}) =>
  createLimiter({
    rules: { api: { ...RULE, ...fields } },
    env: { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() },
  });
const ok = () => new Response("ok");

async function sendThree(send: () => Response | Promise<Response>) {
  return [(await send()).status, (await send()).status, (await send()).status];
}

describe("an option of a Hono middleware behind protect", () => {
  const key = () => crypto.randomUUID();

  async function run(outer: unknown[], inner: object, fields?: object) {
    const warned = captureLog("warn");
    const limiter = create(fields);
    const app = new Hono().use("/api/*", rateLimit(limiter, "api", inner)).get("/api/items", ok);
    const worker = freshApp(getFetch(Reflect.apply(limiter.protect, undefined, [app, ...outer])));
    return { statuses: await sendThree(() => worker.fetch("/api/items")), warned };
  }

  it.each([
    ["key", key],
    ["skip", () => true],
    ["onDenied", () => new Response(null, { status: 418 })],
  ])("is reported once, and protect still decides: %s", async (name, option) => {
    const { statuses, warned } = await run([], { [name]: option });
    expect(statuses).toEqual([200, 200, 429]);
    const problem = expect.stringMatching(`^rule "api" .* option ${name}\\. Set match to false.* to protect`);
    expect(warned).toMatchObject([{ event: "misplaced-limiter", problem }]);
  });

  it("is reported if it is set for the single rule", async () => {
    expect((await run([], { rules: { api: { key } } })).warned).toHaveLength(1);
  });

  it.each([
    ["protect names the rule", ["api"], { key }, {}, 429],
    ["protect has the option too", [{ key }], { key }, {}, 200],
    ["the rule has match: false", [], { key }, { match: false }, 200],
    ["the option is a cost", [], { cost: () => 0 }, { limit: 9 }, 200],
  ])("is not reported if %s", async (_, outer, inner, fields, lastStatus) => {
    const { statuses, warned } = await run(outer, inner, fields);
    expect(statuses).toEqual([200, 200, lastStatus]);
    expect(warned.filter(({ event }) => event === "misplaced-limiter")).toEqual([]);
  });
});

describe("Hono's method request", () => {
  const createApp = () =>
    new Hono().all("*", async (c) => c.json([c.req.method, c.req.url, await c.req.text(), c.env]));

  it("is limited on the result of protect, and not on the unwrapped app", async () => {
    const app = createApp();
    const worker = create().protect(app);
    expect(await sendThree(() => worker.request("/api/items", FROM_CLIENT))).toEqual([200, 200, 429]);
    expect(await sendThree(() => app.request("/api/items", FROM_CLIENT))).toEqual([200, 200, 200]);
  });

  it.each<() => Parameters<Hono["request"]>>([
    () => ["/"],
    () => ["items?page=2"],
    () => ["//other.example/items"],
    () => [new URL("https://site.example/items"), { method: "PUT", body: "text" }, { NAME: "value" }],
    () => [new Request("https://site.example/items", { method: "POST", body: "text" })],
    () => [new Request("https://site.example/items"), { method: "DELETE" }],
  ])("reads its arguments as Hono does: %s", async (createArgs) => {
    const app = createApp();
    const response = await create()
      .protect(app)
      .request(...createArgs());
    expect(await response.json()).toEqual(await (await app.request(...createArgs())).json());
  });

  it("does not replace a method of that name on another handler", () => {
    const handler = { fetch: ok, request: () => "own" };
    expect(create().protect(handler).request()).toBe("own");
  });
});

describe("a limit as text", () => {
  it("works in a rule", async () => {
    const limiter = create({ limit: "2" });
    const worker = freshApp(getFetch(limiter.protect(ok)));
    expect(await sendThree(() => worker.fetch("/api/items"))).toEqual([200, 200, 429]);
  });

  it("works in a call and in an override", async () => {
    const limiter = create();
    expect(await limiter.limit("api", "ann", { limit: "7" })).toMatchObject({ limit: 7, remaining: 6 });
    expect(await limiter.limitAll({ api: { key: "bob", limit: "0" } })).toMatchObject({ success: false });
    expect(await limiter.limit("api", "eve", { limit: "unlimited" })).toMatchObject({ unlimited: true });
    expect(await limiter.override("api", "joe", "30", "1h")).toMatchObject({ limit: 30 });
  });

  it.each(["", " ", "30 ", "3e1", "0x10", "-1", "1.5", "many"])("fails as %j", async (limit) => {
    const got = `got ${JSON.stringify(limit)}`;
    expect(() => create({ limit })).toThrow(got);
    await expect(create().limit("api", "ann", { limit })).rejects.toThrow(got);
    await expect(create().override("api", "ann", limit, "1h")).rejects.toThrow(got);
  });
});

describe("the error says what to write for", () => {
  it("the window minute", async () => {
    expect(() => create({ window: "minute" })).toThrow('got "minute". Did you mean "1m"?');
    await expect(create().limit("api", "ann", { window: "second" as never })).rejects.toThrow(
      'got "second". Did you mean "1s"?',
    );
  });

  it.each([
    ["max", "limit"],
    ["points", "limit"],
    ["windowMs", 'window, such as "1m"'],
    ["duration", 'window, such as "1m"'],
    ["period", 'window, such as "1m"'],
  ])("another library's field %s", (name, own) => {
    expect(() => create({ [name]: 60 })).toThrow(new RegExp(`${name}: unknown field, expected ${own}$`));
  });

  it("a call in the form of Cloudflare's binding", async () => {
    await expect(Reflect.apply(create().limit, undefined, [{ key: "ann" }])).rejects.toThrow(
      'rule: expected a name, as in limiter.limit("api", key), got an object',
    );
  });

  it("Hono's c.req in place of a request", async () => {
    const limiter = create();
    const app = new Hono().get("/", async (c) => {
      const request = c.req as never;
      const results = await Promise.allSettled([
        limiter.limit("api", request),
        limiter.limit("api", [request, "ann"]),
        limiter.limit("api", "ann", { request }),
        limiter.limitAll({ api: request }),
      ]);
      return c.json(results.map((result) => result.status === "rejected" && result.reason.message));
    });
    expect(await (await app.request("/")).json()).toEqual(
      Array(4).fill(expect.stringMatching(/c\.req\.raw$/)),
    );
  });

  it("a rule in place of the limiter", () => {
    expect(() => Reflect.apply(rateLimit, undefined, [{ limit: 5, window: "1m" }])).toThrow(
      'rateLimit(createLimiter({ rules: { api: { limit: 100, window: "1m" } } }), "api")',
    );
  });
});

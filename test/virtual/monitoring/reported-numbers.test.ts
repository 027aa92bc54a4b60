/** The numbers in headers, metrics and lists match what clients did. */
import { expect, it } from "vitest";
import { deploy, HOUR, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

it.each(["clock", "key"] as const)(
  "a 429 reports the same end of a window aligned by %s as a 200",
  async (align) => {
    const site = await deploy({
      rules: { api: { match: { path: "/*" }, limit: 1, window: "1h", algorithm: "fixed-window", align } },
      env: { HEADERS: "legacy" },
    });
    const [london, , , tokyo] = site.startIsolates(4);
    for (let host = 0; host < 8; host += 1) {
      const resets = new Set<string | null>();
      for (const isolate of [london, london, tokyo, tokyo]) {
        resets.add((await isolate.fetch("/", { ip: `203.0.113.${host}` })).headers.get("X-RateLimit-Reset"));
      }
      expect(resets.size).toBe(1);
    }
  },
);

it.each([
  ["draft-6", "RateLimit-Reset"],
  ["draft-7", "RateLimit"],
  ["draft-10", "RateLimit"],
  ["draft-12", "RateLimit"],
])(
  "a 429 states the same wait in Retry-After as in %s, although the owner's reply is late",
  async (style, name) => {
    const site = await deploy({
      rules: { api: { match: { path: "/*" }, limit: 1, window: "30d", algorithm: "fixed-window" } },
      env: { HEADERS: style },
    });
    const [london, , , tokyo] = site.startIsolates(4);
    await london.fetch("/");
    // The waits are rounded, so the requests cover a whole second.
    for (let sent = 0; sent < 100; sent += 1) {
      await site.advance(10);
      for (const isolate of [london, tokyo]) {
        const { headers } = await isolate.fetch("/");
        expect(headers.get(name)?.split("=").at(-1)).toBe(headers.get("Retry-After"));
      }
    }
  },
);

it("a 429 states the limit in units if a function sets the cost", async () => {
  const site = await deploy({
    worker: ({ createLimiter }) =>
      createLimiter({ rules: { api: { match: false, limit: 10, window: "1h" } } }).protect(
        () => new Response("ok"),
        "api",
        { cost: () => 5 },
      ),
  });
  const isolate = site.startIsolate();
  for (let sent = 0; sent < 2; sent += 1) {
    await isolate.fetch("/");
  }
  expect(await (await isolate.fetch("/")).text()).toContain("Rate limit exceeded: 10 units per hour.");
});

it.each(["one limiter", "two limiters"])(
  "the metrics count a request once in three middlewares of %s",
  async (setup) => {
    const site = await deploy({
      env: { ADMIN_TOKEN },
      worker: ({ createLimiter, load }) => {
        const rule = { match: false, limit: 1_000, window: "1h" } as const;
        const rules = { first: rule, second: { ...rule, limit: 7 }, third: rule };
        const create = () => createLimiter({ rules, plugins: [load("metrics").metrics, load("api").api] });
        const outer = create();
        const inner = setup === "one limiter" ? outer : create();
        return outer.protect(
          inner.protect(
            outer.protect(() => new Response("ok"), "third"),
            "second",
          ),
          "first",
        );
      },
    });
    const isolate = site.startIsolate();
    for (let sent = 0; sent < 10; sent += 1) {
      await isolate.fetch("/");
    }
    await site.advance(MINUTE);
    const metrics: string = (await callApi(isolate, "/metrics")).body;
    const sum = (labels: string): number =>
      Array.from(
        metrics.matchAll(new RegExp(`^onecount_decisions_total\\S*${labels}\\S* (\\d+)`, "gm")),
      ).reduce((total, [, count]) => total + Number(count), 0);
    expect([sum(""), sum('rule="second".*admitted="false"')]).toEqual([10, 3]);
  },
);

it.each([
  ["no rule", "/other", 1],
  ["a rule", "/*", 1],
  ["a rule, and each has its own isolate", "/*", 7],
] as const)(
  "the metrics count a request once if its handler calls the limiter, and it matches %s",
  async (_, path, count) => {
    const site = await deploy({
      env: { ADMIN_TOKEN },
      worker: ({ createLimiter, load }) => {
        const quota = { match: false, limit: 5, window: "month", exact: true } as const;
        const rules = {
          site: { match: { path }, limit: 1_000, window: "1h" },
          quota,
          tokens: { ...quota, limit: 50 },
        } as const;
        const limiter = createLimiter({ rules, plugins: [load("metrics").metrics, load("api").api] });
        return limiter.protect(async (request: Request) => {
          const { success } = await limiter.limit("quota", "acme", { request });
          await limiter.limit("tokens", "acme", { request });
          return new Response(null, { status: success ? 200 : 429 });
        });
      },
    });
    const isolates = Array.from({ length: count }, () => site.startIsolate());
    for (let sent = 0; sent < 7; sent += 1) {
      await isolates[sent % count]?.fetch("/");
    }
    await site.advance(MINUTE);

    const metrics: string = (await callApi(site.startIsolate(), "/metrics")).body;
    const sum = (pattern: string): number =>
      Array.from(metrics.matchAll(new RegExp(`^onecount_${pattern}\\S* (\\d+)`, "gm"))).reduce(
        (total, [, value]) => total + Number(value),
        0,
      );
    expect([sum("(?:decisions|unlimited)_total"), sum('decisions.*"quota".*admitted="false"')]).toEqual([
      7, 2,
    ]);
  },
);

it.each(["an unknown", "a banned"])("erasing %s client does not list it under a limit of 0", async (kind) => {
  const site = await deploy({
    rules: { credits: { match: false, limit: 0, window: "month" } },
    env: { ADMIN_TOKEN },
  });
  const isolate = site.startIsolate();
  if (kind === "a banned") {
    await isolate.limiter.block("credits", "ann", "1m");
  }
  expect((await callApi(isolate, "/v1/forget", { rule: "*", key: "ann" })).status).toBe(200);
  expect((await callApi(isolate, "/v1/claims?rule=credits")).body).toMatchObject({ claims: [] });
  await site.advance(HOUR);
  if (kind === "an unknown") {
    expect(site.objects("owner").flatMap(({ storage }) => [...storage.rows.keys()])).toEqual([]);
  }
  expect(await isolate.limiter.limit("credits", "ann")).toMatchObject({ success: false });
});

it.each([
  [{ by: "header:content-length", max: 100 }, 'qu="content-bytes";'],
  [{ by: "response-header:content-length", hold: 1, max: 100 }, 'qu="content-bytes";'],
  [{ by: "header:x-cost", max: 100 }, ""],
] as const)("the policy header names the unit of the cost %j", async (cost, unit) => {
  const site = await deploy({
    rules: { api: { match: { path: "/*" }, limit: 5_000, window: "1m", cost } },
    env: { HEADERS: "draft-10" },
  });
  const { headers } = await site.startIsolate().fetch("/");
  expect(headers.get("RateLimit-Policy")).toBe(`"api";q=5000;${unit}w=60`);
});

it.each([
  ["text/html", "text/html; charset=utf-8"],
  ["text/html;Charset=UTF-8", "text/html;Charset=UTF-8"],
  ["application/json", "application/json"],
])("a rule's body of the type %s is sent as %s", async (content_type, sent) => {
  const action = { kind: "deny", body: '"Später"', content_type } as const;
  const site = await deploy({ rules: { api: { match: { path: "/*" }, limit: 1, window: "1m", action } } });
  const { fetch } = site.startIsolate();
  await fetch("/");
  expect((await fetch("/")).headers.get("Content-Type")).toBe(sent);
});

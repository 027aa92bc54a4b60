/** Unlimited plans and overrides, through every entry point. */
import { describe, expect, it } from "vitest";
import { UNLIMITED } from "../../../shared/unlimited.ts";
import { HOUR, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const limits = { enterprise: "unlimited" } as const;
const rules: Rules = {
  api: { limit: 3, limits, window: "month", usage: true },
  burst: { limit: 1_000, window: "1h", exact: true },
  sliding: { limit: 20, limits, window: "1h" },
  auto: { limit: 20, limits: { like: { "enter*": "unlimited" } }, window: "1h", threshold: "auto" },
  bucket: { limit: 20, burst: 2, limits, window: "30d", algorithm: "token-bucket" },
  slots: { limit: 1, limits, algorithm: "concurrent", hold_max: "1m" },
  uploads: { limit: 3, limits, window: "month", cost: { by: "header:content-length", max: 3 } },
};

const { at, advance, getSite, deployEmpty } = deployForEachTest({
  rules,
  env: { HEADERS: "both" },
  worker({ createLimiter, load, rules }) {
    const limiter = createLimiter({ rules, plugins: [load("api").api] });
    const protect = (names: string[]) =>
      limiter.protect(() => new Response("ok"), names, {
        key: () => "ann",
        plan: (request) => request.headers.get("x-plan"),
        limit: (request) => (request.headers.has("x-contract") ? "unlimited" : undefined),
      });
    const routes = {
      "/both": protect(["api", "burst"]),
      "/uploads": protect(["uploads"]),
      "/": protect(["api"]),
    };
    const fetch = (request: Request, env: object, ctx: ExecutionContext) =>
      (routes[new URL(request.url).pathname as "/"] ?? routes["/"]).fetch(request as never, env, ctx);
    return { limiter, fetch };
  },
});
const { code, http, api, fetch, fetchApi, cli } = at("LHR");
const { binding } = at("ORD");
const { client } = at("NRT");

const plan = "enterprise";
const NO_LIMIT = { unlimited: true, limit: Number.POSITIVE_INFINITY, remaining: Number.POSITIVE_INFINITY };
const listQuotaHeaders = ({ headers }: Response) =>
  [...headers].filter(([name]) => name.includes("ratelimit"));

describe("an unlimited plan", () => {
  it("is counted and billed through every entry point, and spends no credits", async () => {
    await code("topUp", "api", "ann", 5, { carryOver: true });
    const request = { rule: "api", key: "ann", plan, cost: 100 };

    const results = [
      await code("limit", "api", "ann", { plan, cost: 100 }),
      await code("charge", "api", "ann", 100),
      await binding("limit", request),
      await client.limit(request),
      await client.acquire(request),
    ];

    for (const result of results) {
      expect(result).toMatchObject({ success: true, ...NO_LIMIT, quotas: [NO_LIMIT] });
    }
    await code("settle", results[4].receipt, 50);
    expect(await client.charge(request)).toMatchObject({ kind: "adjusted", ...NO_LIMIT });
    await advance(MINUTE);
    expect(await code("peek", "api", "ann", { plan })).toMatchObject({ ...NO_LIMIT, used: 550, credits: 5 });
    expect(await code("usage", "api", "ann")).toMatchObject({ allowed: 550 });
    expect(await code("peek", "api", "ann", { plan: "free" })).toMatchObject({
      limit: 555,
      remaining: 5,
      used: 550,
    });
    expect(await code("peek", "api", "bob")).not.toHaveProperty("unlimited");
  });

  it.each(["sliding", "auto", "bucket"])("allows every request, also after a restart (%s)", async (rule) => {
    for (let round = 0; round < 2; round += 1) {
      const results = await Promise.all(
        Array.from({ length: 200 }, () => code("limit", rule, "ann", { plan })),
      );
      expect(results.filter(({ success, unlimited }) => success && unlimited)).toHaveLength(200);
      await advance(5 * SECOND);
      getSite().resetObjects("owner");
    }
    // An unlimited bucket refills at once.
    expect(await code("peek", rule, "ann", { plan })).toMatchObject({ used: rule === "bucket" ? 0 : 400 });
    expect(await at("CDG").countAllowed(rule, "bob", 30)).toBe(rule === "bucket" ? 2 : 20);
  });

  it("has as many concurrency slots as it needs", async () => {
    const results = await Promise.all(
      Array.from({ length: 30 }, () => code("reserve", "slots", "ann", { plan })),
    );
    expect(results.filter(({ success }) => success)).toHaveLength(30);
  });

  it("does not lift a ban", async () => {
    await code("block", "api", "ann", "1h");
    expect(await code("limit", "api", "ann", { plan })).toMatchObject({ reason: "blocked", remaining: 0 });
    const response = await fetch("/", { headers: { "x-plan": plan } });
    expect([response.status, listQuotaHeaders(response)]).toEqual([429, []]);
  });

  it("rejects a cost that cannot be counted, and an upload of unknown length", async () => {
    for (const method of ["limit", "peek", "reserve"]) {
      expect(await code(method, "api", "ann", { plan, cost: 1e30 })).toMatchObject({ reason: "too-large" });
    }
    expect(await code("peek", "api", "ann", { plan })).toMatchObject({ used: 0 });

    const init = {
      method: "POST",
      headers: { "x-plan": plan },
      body: new Blob(["abc"]).stream(),
      duplex: "half",
    };
    expect((await fetch("/uploads", init as RequestInit)).status).toBe(411);
  });

  it("keeps a bucket's row readable after the largest costs", async () => {
    await code("override", "bucket", "ann", "unlimited", "forever");
    await Promise.all(Array.from({ length: 40 }, () => code("charge", "bucket", "ann", 1e12)));
    getSite().resetObjects("owner");
    expect(await code("peek", "bucket", "ann")).toMatchObject(NO_LIMIT);
  });
});

it.each([{ "x-plan": plan }, { "x-contract": "yes" }])(
  "headers omit an unlimited quota (%j)",
  async (headers) => {
    for (let sent = 0; sent < 5; sent += 1) {
      const response = await fetch("/", { headers });
      expect([response.status, listQuotaHeaders(response)]).toEqual([200, []]);
    }
    expect((await fetch("/")).status).toBe(429);
  },
);

it("headers still describe the request's other rules", async () => {
  const { headers } = await fetch("/both", { headers: { "x-plan": plan } });
  expect(headers.get("RateLimit-Policy")).toBe('"burst";q=1000;w=3600');
  expect(headers.get("X-RateLimit-Limit")).toBe("1000");
});

describe("an unlimited override", () => {
  it.each<[string, (rule: string) => Promise<unknown>]>([
    ["code", (rule) => code("override", rule, "ann", "unlimited", "1h")],
    ["the binding", (rule) => binding("override", rule, "ann", { limit: "unlimited", seconds: 3_600 })],
    ["the client", (rule) => client.override(rule, "ann", "unlimited", 3_600)],
    ["the CLI", (rule) => cli("override", rule, "ann", "--limit", "unlimited", "--for", "1h")],
  ])("from %s applies at every isolate until it ends", async (_, override) => {
    for (const rule of ["api", "bucket"]) {
      await override(rule);
      await advance(SECOND);
      expect(await at("CDG").countAllowed(rule, "ann", 40)).toBe(40);
    }
    await advance(HOUR);
    expect(await code("peek", "api", "ann")).toMatchObject({ success: false, limit: 3, used: 40 });
  });

  it("is listed, and survives an export and an import", async () => {
    await code("override", "api", "ann", "unlimited", "forever");
    const { overrides } = await http("overrides");
    expect(overrides).toMatchObject([{ limit: "unlimited" }]);
    expect((await code("listOverrides")).overrides).toEqual(overrides);
    expect(await binding("inspect", "api", "ann")).toMatchObject([
      { limit: NO_LIMIT.limit, remaining: NO_LIMIT.limit, override: { limit: NO_LIMIT.limit } },
    ]);

    await deployEmpty();
    expect(await http("import", { overrides })).toMatchObject({ imported: 1, failed: [] });
    expect(await code("limit", "api", "ann")).toMatchObject(NO_LIMIT);
  });

  it.each([UNLIMITED, Number.POSITIVE_INFINITY, "Unlimited"])("cannot be written as %s", async (limit) => {
    expect(await code("override", "api", "ann", limit, "1h")).toMatchObject({ code: "invalid-argument" });
    expect((await api("override", { rule: "api", key: "ann", limit, seconds: 60 })).status).toBe(400);
  });
});

it("no JSON, CLI output or log line has the number that stands for no limit", async () => {
  const ann = { rule: "api", key: "ann" };
  const texts: string[] = [];
  for (const [route, body] of [
    ["override", { ...ann, limit: "unlimited", seconds: "forever" }],
    ["limit", ann],
    ["top-up", { ...ann, amount: 5 }],
    ["inspect", ann],
    ["find", { key: "ann" }],
    ["block", { ...ann, seconds: 60 }],
    ["limit", ann],
    ["overrides"],
    ["claims"],
    ["history"],
    ["rules?details"],
  ] as const) {
    await advance(10 * SECOND);
    const response = await fetchApi(`/v1/${route}`, body && { method: "POST", body: JSON.stringify(body) });
    expect(response.status, route).toBe(200);
    texts.push(await response.text());
  }
  for (const args of [
    ["inspect", "api", "ann"],
    ["list", "overrides"],
    ["list", "rules"],
    ["top-up", "api", "ann", "5"],
  ]) {
    const output = JSON.stringify(await cli(...args));
    expect(output).toContain("unlimited");
    texts.push(output.replaceAll(",", ""));
  }
  texts.push(...getSite().lines.map(({ text }) => text));

  expect(JSON.parse(texts[1] as string).decision).toMatchObject({
    unlimited: true,
    limit: null,
    remaining: null,
  });
  expect(texts.filter((text) => /Infinity|\b(49999|50000)\d{10}\b/.test(text))).toEqual([]);
});

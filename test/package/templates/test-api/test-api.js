/** A user's tests of `onecount/testing`. test/package/testing.test.ts runs this file in Node and in workerd. */
import { Hono } from "hono";
import { createLimiter } from "onecount";
import { api } from "onecount/api";
import { rateLimit } from "onecount/hono";
import { advanceTime, endOutage, resetLimiters, startOutage } from "onecount/testing";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

const workers = "WebSocketPair" in globalThis ? await import("cloudflare:workers") : undefined;
const env = workers?.env ?? process.env;

// The long deadline keeps a slow machine from looking like an outage.
const limiter = createLimiter({
  rules: {
    hourly: { limit: 3, window: "1h", deadline: "10s" },
    monthly: { limit: 1_000, window: "month", usage: true, exact: true, deadline: "10s" },
    slots: { limit: 1, window: "1m", deadline: "10s" },
    tokens: { limit: 100, window: "1h", deadline: "10s" },
  },
  plugins: [api],
});

const countAllowed = async (rule, calls) => {
  let allowed = 0;
  for (let call = 0; call < calls; call += 1) if ((await limiter.limit(rule, "ann")).success) allowed += 1;
  return allowed;
};

const appLimiter = createLimiter({
  rules: {
    search: { limit: 2, window: "1h", deadline: "10s" },
    login: { limit: 1, window: "1h", block_for: "1d", deadline: "10s" },
    reports: { limit: 1, window: "month", deadline: "10s" },
  },
});
const app = new Hono();
app.get("/search", rateLimit(appLimiter, "search"), (c) => c.json([]));
app.get("/login", rateLimit(appLimiter, "login"), (c) => c.text("Welcome"));
app.get("/reports/:user", async (c) => {
  const { success } = await appLimiter.limit("reports", c.req.param("user"));
  return success ? c.text("Your report") : c.text("No reports left this month", 429);
});
const getStatus = async (path) => (await app.request(path)).status;

const TOKEN = "a-token-that-is-long-enough-for-the-check";
const site = limiter.protect({ fetch: () => new Response() }, "hourly");
const callApi = (path, token) =>
  site.fetch(new Request(`https://example.com/_onecount${path}`, { headers: { Authorization: `Bearer ${token}` } }));

beforeEach(resetLimiters);
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  for (const name of ["ENFORCE", "ADMIN_TOKEN", "WARN_URL", "WARN_SECRET"]) delete env[name];
});

it("a quota is read, charted and erased", async () => {
  await limiter.limit("monthly", "ann", { cost: 7 });
  await advanceTime("2m");
  expect(await limiter.peek("monthly", "ann")).toMatchObject({ used: 7 });
  const { breakdown } = await limiter.usage("monthly", "ann", { by: "day" });
  expect(breakdown.filter(({ allowed }) => allowed > 0)).toMatchObject([{ allowed: 7 }]);

  await limiter.forget("monthly", "ann");
  expect(await limiter.peek("monthly", "ann")).toMatchObject({ used: 0 });
  expect(await limiter.usage("monthly", "ann")).toMatchObject({ allowed: 0 });
});

describe("in a Hono application, advanceTime", () => {
  it("ends a window", async () => {
    expect(await getStatus("/search")).toBe(200);
    expect(await getStatus("/search")).toBe(200);
    expect(await getStatus("/search")).toBe(429);
    await advanceTime("61m");
    expect(await getStatus("/search")).toBe(200);
  });

  it("ends a ban", async () => {
    expect(await getStatus("/login")).toBe(200);
    expect(await getStatus("/login")).toBe(429);
    await advanceTime("23h");
    expect(await getStatus("/login")).toBe(429);
    await advanceTime("2h");
    expect(await getStatus("/login")).toBe(200);
  });

  it("starts the next month", async () => {
    await advanceTime(new Date("2100-01-31T12:00:00Z"));
    expect(await getStatus("/reports/ann")).toBe(200);
    expect(await getStatus("/reports/ann")).toBe(429);
    await advanceTime("1d");
    expect(await getStatus("/reports/ann")).toBe(200);
  });
});

describe("resetLimiters", () => {
  it.each([1, 2, 3, 4, 3, 2, 1])("leaves nothing behind before %i requests", async (requests) => {
    for (let request = 1; request <= requests; request += 1)
      expect((await app.request("/search")).status).toBe(request <= 2 ? 200 : 429);
  });

  it("removes bans and overrides", async () => {
    await limiter.block("hourly", "ann", "forever");
    await limiter.override("hourly", "bob", 50, "forever");
    expect(await countAllowed("hourly", 1)).toBe(0);
    await advanceTime("1s");
    expect((await limiter.listBlocks()).blocks).toHaveLength(1);
    await resetLimiters();
    expect((await limiter.listBlocks()).blocks).toEqual([]);
    expect((await limiter.limit("hourly", "bob")).limit).toBe(3);
    expect(await countAllowed("hourly", 4)).toBe(3);
  });

  it("puts the clock back", async () => {
    const original = Date;
    await advanceTime(new Date("2100-01-01"));
    expect([new Date().getUTCFullYear(), new Date(0).getTime()]).toEqual([2100, 0]);
    expect(new original()).toBeInstanceOf(Date);
    await resetLimiters();
    expect(Date).toBe(original);
  });

  it("makes limiters read their variables again", async () => {
    expect(await countAllowed("hourly", 4)).toBe(3);
    env.ENFORCE = "false";
    await resetLimiters();
    expect(await countAllowed("hourly", 4)).toBe(4);
  });

  it.each([1, 2])("lets each test create its own rule with the same name, with limit %i", async (limit) => {
    const errors = vi.spyOn(console, "error");
    const own = createLimiter({ rules: { own: { limit, window: "1h", deadline: "10s" } } });
    expect(await own.limit("own", "ann")).toMatchObject({ success: true, remaining: limit - 1 });
    expect(errors).not.toHaveBeenCalled();
    errors.mockRestore();
  });
});

describe("advanceTime", () => {
  it("keeps a monthly counter until the month ends, and reports its usage", async () => {
    await advanceTime(new Date("2100-01-10"));
    expect(await countAllowed("monthly", 20)).toBe(20);
    await advanceTime("1m");
    expect(await limiter.usage("monthly", "ann")).toMatchObject({ allowed: 20 });
    await advanceTime("20d");
    const result = await limiter.peek("monthly", "ann");
    expect(result).toMatchObject({ remaining: 980, reset: Date.parse("2100-02-01") });
    await advanceTime(new Date(result.reset));
    expect(await limiter.peek("monthly", "ann")).toMatchObject({ remaining: 1_000 });
    await resetLimiters();
    await advanceTime(new Date("2100-01-11"));
    expect(await limiter.usage("monthly", "ann")).toMatchObject({ allowed: 0 });
  });

  it("makes a slow client's usage final in the next month", async () => {
    env.ADMIN_TOKEN = TOKEN;
    await advanceTime(new Date("2100-01-10"));
    for (let call = 0; call < 6; call += 1) {
      await limiter.limit("monthly", "ann");
      await advanceTime("10m");
    }
    await advanceTime(new Date("2100-02-03"));
    const response = await callApi("/v1/usage?rule=monthly&from=2100-01&to=2100-02&by=month", TOKEN);
    expect(await response.json()).toMatchObject({ usage: [{ allowed: 6 }] });
    expect(await limiter.usage("monthly", "ann", { at: "2100-01-15" })).toMatchObject({ allowed: 6, final: true });
  });

  it("ends a manual ban", async () => {
    await limiter.block("hourly", "ann", "7d");
    await advanceTime("6d");
    expect(await countAllowed("hourly", 1)).toBe(0);
    await advanceTime("2d");
    expect(await countAllowed("hourly", 1)).toBe(1);
  });

  it("serves a call that waits for quota", async () => {
    await (await limiter.reserve("slots", "ann")).settle();
    const waiting = limiter.reserve("slots", "ann", { wait: "5m" });
    await advanceTime("2m");
    expect((await waiting).success).toBe(true);
  });

  it.each([
    ["soon", 'expected a duration such as "15m", a number of milliseconds or a Date, got "soon"'],
    [-1, "got -1"],
    [undefined, "expected a duration"],
    [new Date(0), "expected a date after"],
    [new Date(Number.NaN), "expected a date after"],
  ])("refuses %s", async (time, message) => {
    await expect(advanceTime(time)).rejects.toThrow(message);
  });
});

describe.each([
  ["all timers", undefined],
  ["only Date", { toFake: ["Date"] }],
])("with a fake of %s", (_name, options) => {
  it.each([
    ["vi.advanceTimersByTime", (ms) => vi.advanceTimersByTime(ms)],
    ["advanceTime", advanceTime],
  ])("%s ends a window", async (_how, advance) => {
    vi.useFakeTimers(options);
    expect(await countAllowed("hourly", 4)).toBe(3);
    expect(vi.getTimerCount()).toBe(0);
    await advance(3_700_000);
    expect(await countAllowed("hourly", 4)).toBe(3);
    await limiter.reset("hourly", "ann");
    expect(await countAllowed("hourly", 1)).toBe(1);
  });
});

describe("a simulated outage", () => {
  const rule = { limit: 5, window: "1h", deadline: "10s" };
  const own = createLimiter({
    rules: {
      local: rule,
      open: { ...rule, on_failure: "open" },
      closed: { ...rule, on_failure: "closed" },
      shared: { ...rule, on_failure: "closed", owners: 2 },
    },
  });

  it.each([
    ["local", 5],
    ["open", 7],
    ["closed", 0],
  ])("applies on_failure = %s without waiting for a deadline", async (name, allowed) => {
    // No deadline passes while the clock stands still.
    vi.useFakeTimers();
    await startOutage();
    const results = [];
    while (results.length < 7) results.push(await own.limit(name, "ann"));
    expect(results.filter(({ success }) => success)).toHaveLength(allowed);
    expect(results[0].source).toBe("fallback");
  });

  it.each(["closed", "shared"])("ends at once and keeps the counter of the rule %s", async (name) => {
    vi.useFakeTimers();
    const now = Date.now();
    for (const remaining of [4, 3, 2]) {
      expect(await own.limit(name, "ann")).toMatchObject({ success: true, remaining });
      await startOutage();
      expect((await own.limit(name, "ann")).success).toBe(false);
      await endOutage();
    }
    expect(Date.now()).toBe(now);
  });

  it.each([0, "5m"])("counts the requests that it allowed, if it ends after %s", async (time) => {
    await own.limit("local", "ann");
    await startOutage();
    await own.limit("local", "ann");
    await startOutage();
    await advanceTime(time);
    await endOutage();
    expect((await own.peek("local", "ann")).remaining).toBe(3);
  });

  it("fails commands until resetLimiters", async () => {
    await startOutage();
    await expect(own.block("local", "ann", "1h")).rejects.toMatchObject({ code: "unavailable" });
    await resetLimiters();
    await own.block("local", "ann", "1h");
    await endOutage();
    expect((await own.limit("local", "ann")).success).toBe(false);
  });

  it("makes the middleware respond with 503 if the rule fails closed", async () => {
    const worker = own.protect({ fetch: () => new Response() }, "closed");
    const headers = { "CF-Connecting-IP": "203.0.113.1" };
    await startOutage();
    expect((await worker.fetch(new Request("https://example.com/", { headers }))).status).toBe(503);
    await endOutage();
    expect((await worker.fetch(new Request("https://example.com/", { headers }))).status).toBe(200);
  });
});

it("applies the rules of the Wrangler configuration", async () => {
  const worker = createLimiter().protect({ fetch: () => new Response() });
  const statuses = [];
  for (let request = 0; request < 6; request += 1)
    statuses.push((await worker.fetch(new Request("https://example.com/onecount-demo"))).status);
  expect(statuses).toEqual([200, 200, 200, 200, 200, 429]);
});

it("charges the cost of a response with a known length", async () => {
  const body = '{"tokens":30}';
  const headers = { "Content-Type": "application/json", "Content-Length": String(body.length) };
  const handler = () => new Response(body, { headers });
  const worker = limiter.protect({ fetch: handler }, "tokens", {
    key: () => "ann",
    costAfter: async (_response, _request, info) => (await info.body.json()).tokens,
  });
  expect(await (await worker.fetch(new Request("https://example.com/"))).text()).toBe(body);
  await advanceTime("1m");
  expect((await limiter.peek("tokens", "ann")).remaining).toBe(70);
});

it("charges, reserves under two rules, and counts an unlimited override", async () => {
  const charge = () => limiter.charge("monthly", "ann", 1_200, { idempotencyKey: "job" });
  await limiter.reset("monthly", "ann");
  expect([await charge(), await charge()]).toMatchObject([{ used: 1_200 }, { used: 1_200, duplicate: true }]);

  const reserve = () => limiter.reserveAll({ hourly: "ann", monthly: { key: "ann", cost: 500 } });
  expect(await reserve()).toMatchObject({ success: false, rule: "monthly" });
  await limiter.override("monthly", "ann", "unlimited", "1h");
  await (await reserve()).settle({ monthly: 50 });
  expect(await limiter.peek("monthly", "ann")).toMatchObject({ unlimited: true, used: 1_250 });
  expect(await limiter.peek("hourly", "ann")).toMatchObject({ remaining: 2 });

  await resetLimiters();
  expect(await charge()).toMatchObject({ duplicate: false });
});

it("holds a socket's slot until it closes, and repeats no reservation", async () => {
  const rooms = createLimiter({ rules: { sockets: { algorithm: "concurrent", limit: 1, hold_max: "1h", deadline: "10s" } } });
  const connection = Object.assign(new EventTarget(), { readyState: 1 });
  await rooms.reserve("sockets", "ann", { connection });
  await advanceTime("5m");
  const reserve = (wait) => rooms.reserve("sockets", "ann", { wait, idempotencyKey: "job" });
  expect(await reserve(0)).toMatchObject({ success: false });

  connection.dispatchEvent(new Event("close"));
  expect([await reserve("10s"), await reserve(0)]).toMatchObject([{ success: true }, { duplicate: true }]);
});

it("renews a daily plan, but not a trial, and keeps an override for a year", async () => {
  const limits = { free: { limit: 3, window: "day" } };
  const plans = createLimiter({ rules: { sold: { limit: 5, window: "forever", limits, deadline: "10s" } } });
  await plans.limit("sold", "ann", { plan: "free", cost: 3 });
  await plans.limit("sold", "bob", { cost: 5 });
  await plans.override("sold", "cy", 50, "365d");
  await advanceTime("100d");

  expect(await plans.limit("sold", "ann", { plan: "free" })).toMatchObject({ success: true, remaining: 2 });
  expect(await plans.limit("sold", "bob")).toMatchObject({ success: false, retryAfter: 0 });
  expect(await plans.limit("sold", "cy")).toMatchObject({ limit: 50 });
});

it("sends a warning at a remaining amount to the webhook", async () => {
  Object.assign(env, { WARN_URL: "https://example.com/warn", WARN_SECRET: btoa("a-secret-that-is-long-enough") });
  const fetch = vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response());
  const quotas = createLimiter({ rules: { paid: { limit: 10, window: "month", warn_remaining: 4, deadline: "10s" } } });
  await quotas.limit("paid", "ann", { cost: 7 });
  await advanceTime("1m");

  const sent = fetch.mock.calls.map(([, { body }]) => JSON.parse(body));
  expect(sent).toMatchObject([{ kind: "warn_remaining", level: 4, remaining: 3 }]);
});

it("serves the HTTP API", async () => {
  env.ADMIN_TOKEN = TOKEN;
  expect((await callApi("/v1/rules", TOKEN)).status).toBe(200);
  expect((await callApi("/v1/rules", "wrong")).status).toBe(404);
});

it.runIf(workers)("works for requests that run in their own context", async () => {
  const getStatuses = async () => {
    const statuses = [];
    while (statuses.length < 6)
      statuses.push((await workers.exports.default.fetch("https://example.com/onecount-demo")).status);
    return statuses;
  };
  const expected = [200, 200, 200, 200, 200, 429];
  expect(await getStatuses()).toEqual(expected);
  await advanceTime("61m");
  expect(await getStatuses()).toEqual(expected);
  await resetLimiters();
  expect(await getStatuses()).toEqual(expected);
  await resetLimiters();
  await startOutage();
  expect(await getStatuses()).toEqual(expected);
  await endOutage();
  expect(await getStatuses()).toEqual(Array(6).fill(429));
});

it("a test gets the same results in every run", async () => {
  // Each limiter looks like another isolate to the owner, so random samples could claim the client.
  const rule = { limit: 20, window: "1m", deadline: "10s" };
  const limiters = ["a", "b", "c", "d", "e", "f"].map((own) => createLimiter({ rules: { api: rule, [own]: rule } }));
  const runs = new Set();
  for (let run = 0; run < 20; run += 1) {
    await resetLimiters();
    const results = [];
    for (let call = 0; call < 18; call += 1) {
      const { source, remaining } = await limiters[call % limiters.length].limit("api", "ann");
      results.push(`${source} ${remaining}`);
    }
    runs.add(results.join());
  }
  expect([...runs]).toHaveLength(1);
}, 60_000);

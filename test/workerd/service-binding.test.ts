/**
 * The service binding, called over RPC as another Worker would call it. The rules are those of wrangler.toml: "login"
 * has a limit of 20, and claims a key with its fourth request.
 */

import { env, exports } from "cloudflare:workers";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { freshBinding } from "./fresh-api.ts";

const limiter = exports.RateLimiter;
let keyCount = 0;
const newKey = (): string => {
  keyCount += 1;
  return `binding ${keyCount}`;
};

const QUOTA = {
  rule: "login",
  limit: 20,
  remaining: 19,
  reset: expect.any(Number),
};
const ONE_USED = {
  success: true,
  ...QUOTA,
  retryAfter: 0,
  source: "local",
  quotas: [QUOTA],
};

it("an override and a ban can last ten years", async () => {
  await freshBinding({ RULES: { api: { match: false, limit: 3, window: "month", deadline: "10s" } } });
  const key = newKey();
  await limiter.override("api", key, { limit: 50, seconds: "3653d" });
  expect(await limiter.limit({ rule: "api", key })).toMatchObject({ success: true, limit: 50 });

  await limiter.block("api", key, "3653d");
  const { retryAfter } = await limiter.peek({ rule: "api", key });
  expect(Math.round(retryAfter / 86_400)).toBe(3_653);
});

describe.each([false, true])("the fields limit and ip, with exact: %s", (exact) => {
  const rule = exact ? "exact" : "leased";
  beforeEach(async () => {
    const lists = { allow: ["192.0.2.0/24"], deny: ["198.51.100.0/24"] };
    const common = { match: false, limit: 20, window: "1h", deadline: "10s", exact };
    await freshBinding({ RULES: { [rule]: { ...common, ...lists }, other: common } });
  });

  it.each([null, undefined])("apply a call's limit, and the rule's for %s", async (none) => {
    const call = { rule, key: newKey() };
    expect(await limiter.limit({ ...call, limit: 2, cost: 2 })).toMatchObject({ success: true, limit: 2 });
    expect(await limiter.limit({ ...call, limit: "2" })).toMatchObject({ success: false, limit: 2 });
    expect(await limiter.peek(call)).toMatchObject({ success: false, limit: 2 });
    expect(await limiter.limit({ ...call, limit: none })).toMatchObject({ success: true, limit: 20 });
    expect(await limiter.peek({ ...call, limit: 50 })).toMatchObject({ success: true, remaining: 47 });
    expect(await limiter.acquire({ ...call, limit: 50, cost: 30 })).toMatchObject({ success: true });
    const all = [
      { ...call, limit: 60 },
      { ...call, rule: "other", limit: 0 },
    ];
    expect(await limiter.limit({ all })).toMatchObject({ success: false, rule: "other" });
  });

  it.each(["limit", "peek", "acquire"] as const)("apply lists and network bans in %s", async (method) => {
    await limiter.block(rule, "203.0.113.9/32", 600);
    const key = newKey();
    const decide = async (ip: string | null, limit = 20) => await limiter[method]({ rule, key, ip, limit });
    expect(await decide("203.0.113.9")).toMatchObject({ success: false, reason: "blocked" });
    expect(await decide("198.51.100.1")).toMatchObject({ success: false });
    expect(await decide("192.0.2.1", 0)).toMatchObject({ success: true });
    expect(await decide("203.0.113.10")).toMatchObject({ success: true });
    expect(await decide(null)).toMatchObject({ success: true });
  });
});

it("reports an invalid limit or IP address", async () => {
  const binding = await freshBinding({});
  const call = { rule: "login", key: newKey() };
  for (const limit of [-1, 1.5, Number.NaN, 2 ** 53, "", "five"]) {
    await expect(binding.limit({ ...call, limit })).rejects.toThrow("limit: expected an integer from 0 to");
  }
  await expect(binding.limit({ ...call, ip: 1 as never })).rejects.toThrow("ip: expected an IP address");
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  expect(await binding.limit({ ...call, ip: "unknown", limit: 0 })).toMatchObject({ success: false });
  expect(JSON.stringify(warn.mock.calls)).toContain("ip: expected one IP address");
});

describe("the service binding", () => {
  // With the default deadline, a busy machine would turn an owner's decision into a local fallback.
  beforeEach(async () => {
    const rules = Object.entries(env.RULES as Record<string, object>);
    await freshBinding({
      RULES: Object.fromEntries(rules.map(([name, rule]) => [name, { ...rule, deadline: "10s" }])),
    });
  });

  it("counts calls, and rejects a cost above the remaining quota", async () => {
    const key = newKey();
    expect(await limiter.limit({ rule: "login", key })).toEqual({
      ...ONE_USED,
      headers: {
        RateLimit: expect.stringMatching(/^"login";r=19;/),
        "RateLimit-Policy": '"login";q=20;w=60',
      },
    });
    expect(await limiter.limit({ rule: "login", key, cost: 18 })).toMatchObject({
      success: true,
      source: "owner",
    });
    expect(await limiter.limit({ rule: "login", key, cost: 2 })).toMatchObject({
      success: false,
      rule: "login",
      retryAfter: expect.any(Number),
    });
  });

  it("rejects a client with an override of 0 until the override is removed", async () => {
    const key = newKey();
    expect(await limiter.override("login", key, { limit: 0, seconds: 60 })).toMatchObject([
      { limit: 0, override: { limit: 0 } },
    ]);
    expect(await limiter.limit({ rule: "login", key })).toMatchObject({ success: false });
    expect(await limiter.acquire({ rule: "login", key })).toMatchObject({ success: false });
    expect(await limiter.peek({ rule: "login", key })).toMatchObject({ success: false, limit: 0 });
    await limiter.override("login", key, null);
    expect(await limiter.limit({ rule: "login", key })).toMatchObject({ success: true });
  });

  it("refunds a cost, but never more than was counted", async () => {
    const key = newKey();
    const request = { rule: "login", key };
    await limiter.limit({ ...request, cost: 3 });
    expect(await limiter.refund({ ...request, cost: 2 })).toEqual({ ...ONE_USED, duplicate: false });
    expect(await limiter.limit({ ...request, cost: 19 })).toMatchObject({ success: true, remaining: 0 });
    expect(await limiter.refund({ ...request, cost: 3 })).toMatchObject({ source: "owner", remaining: 3 });
    expect(await limiter.limit({ ...request, cost: 4 })).toMatchObject({ success: false });
    expect(await limiter.limit({ ...request, cost: 3 })).toMatchObject({ success: true });
    const other = { rule: "login", key: newKey() };
    await limiter.limit({ ...other, cost: 9 });
    expect(await limiter.refund({ ...other, cost: 99 })).toMatchObject({ remaining: 20 });
  });

  it("gives no quota for a negative cost", async () => {
    const request = { rule: "login", key: newKey() };
    await limiter.limit({ ...request, cost: 20 });
    const error = await limiter.limit({ ...request, cost: -20 }).then(String, String);
    expect(error).toContain("(use refund to give cost back), got -20");
    expect(await limiter.limit(request)).toMatchObject({ success: false });
  });

  it("with drain, a rejected call uses up the remaining quota, and an allowed call pays only its cost", async () => {
    const request = { rule: "login", key: newKey() };
    await limiter.limit({ ...request, cost: 15 });
    expect(await limiter.limit({ ...request, cost: 9 })).toMatchObject({ success: false, remaining: 5 });
    expect(await limiter.limit({ ...request, cost: 5, drain: true })).toMatchObject({ success: true });
    await limiter.refund({ ...request, cost: 5 });
    const drained = await limiter.limit({ ...request, cost: 21, drain: true });
    expect(drained).toMatchObject({ success: false, remaining: 0 });
    expect(await limiter.limit(request)).toMatchObject({ success: false, remaining: 0 });
    expect(await limiter.inspect("login", request.key)).toMatchObject([{ count: 20 }]);
  });

  it("queues an acquire call until an earlier reservation is settled with a lower cost", async () => {
    const key = newKey();
    const first = await limiter.acquire({ rule: "login", key, cost: 15 });
    expect(first).toMatchObject({ success: true, receipt: expect.any(String) });
    const second = limiter.acquire({ rule: "login", key, cost: 15, waitMs: 30_000 });
    expect(await limiter.settle({ receipt: first.receipt ?? "", cost: 2 })).toEqual({ found: true });
    expect(await second).toMatchObject({ success: true, remaining: 3 });
    expect(await limiter.settle({ receipt: first.receipt ?? "", cost: 2 })).toEqual({ found: false });
  });

  it("can reserve all remaining quota, including the quota leased to isolates", async () => {
    const key = newKey();
    expect(await limiter.limit({ rule: "login", key, cost: 8 })).toMatchObject({ source: "owner" });
    // In local workerd, the clock occasionally advances between two reads. Here it always does.
    const { now } = Date;
    let latest = 0;
    vi.spyOn(Date, "now").mockImplementation(() => {
      latest = Math.max(now(), latest + 1);
      return latest;
    });
    expect(await limiter.limit({ rule: "login", key, cost: 12, holdMs: 1_000 })).toMatchObject({
      success: true,
      remaining: 0,
    });
  });

  it("peeks and inspects without charging", async () => {
    const key = newKey();
    await limiter.limit({ rule: "login", key, cost: 15 });
    for (let attempt = 0; attempt < 3; attempt += 1) {
      expect(await limiter.peek({ rule: "login", key, cost: 5 })).toMatchObject({
        success: true,
        remaining: 5,
      });
      expect(await limiter.peek({ rule: "login", key, cost: 6 })).toMatchObject({ success: false });
      expect(await limiter.inspect("login", key)).toMatchObject([{ rule: "login", count: 15, limit: 20 }]);
    }
  });

  it("supports reset, block, unblock and override, and lists claims and rules", async () => {
    const key = newKey();
    await limiter.limit({ rule: "login", key, cost: 15 });
    expect(await limiter.reset("login", key)).toMatchObject([{ count: 0 }]);
    const [blocked] = await limiter.block("login", key, 60);
    expect(blocked).toMatchObject({ blockedUntil: expect.any(Number) });
    await vi.waitUntil(async () => {
      const claim = (await limiter.claims("login")).find((one) => one.key === blocked?.key);
      // An announcement carries a duration, so the hub's end time can only be later.
      return (claim?.blockedUntil ?? 0) >= (blocked?.blockedUntil ?? Number.POSITIVE_INFINITY);
    });
    const rejected = { success: false, rule: "login" };
    expect(await limiter.limit({ rule: "login", key, cost: 10 })).toMatchObject(rejected);
    expect(await limiter.unblock("login", key)).toMatchObject([{ blockedUntil: null }]);
    expect(await limiter.override("login", key, { limit: 2, seconds: 60 })).toMatchObject([
      { limit: 2, override: { limit: 2 } },
    ]);
    expect(await limiter.peek({ rule: "login", key, cost: 3 })).toMatchObject({ success: false, limit: 2 });
    expect(await limiter.override("login", key, null)).toMatchObject([{ limit: 20, override: null }]);
    expect((await limiter.claims()).map(({ rule }) => rule)).toContain("login");
    expect(await limiter.rules()).toMatchObject([
      { name: "login", limit: 20 },
      { name: "site", limit: 300 },
      { name: "files", limit: 5000 },
    ]);
  });
});

// biome-ignore lint/suspicious/noExplicitAny: a JavaScript Worker can pass any arguments
const untyped = limiter as any;

describe("errors of the service binding", () => {
  it.each<[string, () => Promise<unknown>, string]>([
    ["no argument", () => untyped.limit(), "expected an object, got nothing"],
    ["a string", () => untyped.limit("login"), 'expected an object, got "login"'],
    ["a list", () => untyped.limit([{ rule: "login", key: "a" }]), "expected an object, got a list of 1"],
    ["no rule", () => untyped.limit({ key: "a" }), "rule: expected the name of a rule, got nothing"],
    [
      "an unknown rule",
      () => untyped.limit({ rule: "log", key: "a" }),
      'unknown rule "log"; the rules are login, site',
    ],
    [
      "no key",
      () => untyped.limit({ rule: "login" }),
      "key: expected a string of 1 to 1024 characters, got nothing",
    ],
    ["an empty key in a command", () => untyped.inspect("login", ""), 'characters, got ""'],
    [
      "a negative cost",
      () => untyped.peek({ rule: "login", key: "a", cost: -1 }),
      "cost: expected a number above 0 and up to 10000000000000, got -1",
    ],
    ["a cost of NaN", () => untyped.limit({ rule: "login", key: "a", cost: NaN }), "got NaN"],
    ["a BigInt cost", () => untyped.limit({ rule: "login", key: "a", cost: 2n }), "got 2n"],
    ["a function", () => untyped.limit({ rule: "login", key: () => "a" }), "characters, got a function"],
    [
      "an unknown field",
      () => untyped.peek({ rule: "login", key: "a", tier: "x" }),
      'unexpected field "tier"',
    ],
    ["a batch", () => untyped.limit({ requests: [] }), "rule: expected the name of a rule"],
    ["a key that is a boolean", () => untyped.inspect("login", true), "characters, got true"],
    ["no rule to reset", () => untyped.reset(), "unknown rule nothing; the rules are"],
    [
      "a block without a duration",
      () => untyped.block("login", "a"),
      'seconds: expected an integer from 1 to 2592000, a duration with a unit up to "3653d", or "forever", got nothing',
    ],
    [
      "a block with an object as its duration",
      () => untyped.block("login", "a", { seconds: 5 }),
      '"3653d", or "forever", got an object',
    ],
    [
      "an override without a limit",
      () => untyped.override("login", "a", { seconds: 5 }),
      'limit: expected an integer from 0 to 10000000000000, or "unlimited", got nothing',
    ],
    ["no override", () => untyped.override("login", "a"), "expected an object, got nothing"],
    ["claims of an unknown rule", () => untyped.claims("log"), 'unknown rule "log"'],
  ])("%s: throws an error that explains the problem", async (_what, call, message) => {
    const outcome = await call().then(
      (value) => ({ value }),
      (error: unknown) => ({ error }),
    );
    expect(outcome).not.toHaveProperty("value");
    expect(String((outcome as { error: unknown }).error)).toContain(message);
  });

  it("an unreachable owner: throws Unavailable instead of returning a decision", async () => {
    const KEY_OWNER = { getByName: () => ({ command: () => Promise.reject(new Error("gone")) }) };
    const binding = await freshBinding({ KEY_OWNER });
    const log = vi.spyOn(console, "log").mockImplementation(() => {});
    vi.spyOn(console, "warn").mockImplementation(() => {});
    const unavailable = { name: "Unavailable", code: "unavailable" };
    for (const call of [
      () => binding.peek({ rule: "login", key: "a" }),
      () => binding.inspect("login", "a"),
      () => binding.reset("login", "a"),
      () => binding.block("login", "a", 5),
    ]) {
      await expect(call()).rejects.toMatchObject(unavailable);
    }
    // The attempted changes are logged with an unknown outcome.
    expect(log.mock.calls.map(([line]) => JSON.parse(String(line)) as object)).toMatchObject([
      { what: "reset", outcome: "unknown" },
      { what: "block", seconds: 5, outcome: "unknown" },
    ]);
  });

  it("an invalid configuration: every method throws an error that names the problem", async () => {
    const broken = await freshBinding({
      RULES: { bad: { match: { path: "/**" }, limit: -1, window: "1m" } },
      FAIL_CLOSED_ON_BAD_CONFIG: true,
    });
    for (const call of [
      () => broken.limit({ rule: "bad", key: "a" }),
      () => broken.peek({ rule: "bad", key: "a" }),
      () => broken.inspect("bad", "a"),
      () => broken.reset("bad", "a"),
      () => broken.block("bad", "a", 5),
      () => broken.unblock("bad", "a"),
      () => broken.override("bad", "a", null),
      () => broken.claims(),
      () => broken.rules(),
    ]) {
      await expect(call()).rejects.toThrow(
        'the limiter is not configured: rule "bad", limit: expected an integer from 0 to 10000000000000, got -1',
      );
    }
  });
});

describe("a Worker that is only called through its service binding", () => {
  it("connects to a hub, like a Worker that receives HTTP requests", async () => {
    const connections: string[] = [];
    const getByName = (region: string) => ({
      fetch: async (url: string) => {
        connections.push(`${region} ${new URL(url).pathname}`);
        return new Response(null, { status: 426 });
      },
    });
    const binding = await freshBinding({ REGION_HUB: { getByName } });
    await binding.limit({ rule: "login", key: newKey() });
    await binding.limit({ rule: "login", key: newKey() });
    expect(connections).toEqual([expect.stringMatching(/^\w+ \/watch$/)]);
  });

  it("writes an audit line for each change, with the action, the rule and a hashed key", async () => {
    const binding = await freshBinding({});
    const log = vi.spyOn(console, "log").mockImplementation(() => {});
    const key = "203.0.113.77";
    await binding.reset("login", key);
    await binding.block("login", key, 60);
    await binding.unblock("login", key);
    await binding.override("login", key, { limit: 7, seconds: 60 });
    await binding.override("login", key, null);
    const by = {
      event: "audit",
      by: "service-binding",
      rule: "login",
      key: expect.stringMatching(/^[0-9a-f]{32}$/),
      outcome: "done",
    };
    expect(log.mock.calls.map(([line]) => JSON.parse(String(line)) as object)).toEqual(
      [
        { what: "reset" },
        { what: "block", seconds: 60 },
        { what: "unblock" },
        { what: "override", limit: 7, seconds: 60 },
        { what: "override", limit: null },
      ].map((line) => ({ ...by, at: expect.any(String), ...line })),
    );
    expect(JSON.stringify(log.mock.calls)).not.toContain(key);
  });
});

it("gives an invalid argument another error code than an unknown rule or an invalid configuration", async () => {
  const getCode = (call: Promise<unknown>) => call.catch(({ code }) => code);
  await freshBinding({ RULES: { mail: { limit: 1, window: "1m" } } });
  expect(await getCode(limiter.limit({ rule: "mail", key: "ann", cost: Number.NaN }))).toBe("bad-request");
  expect(await getCode(limiter.limit({ rule: "missing", key: "ann" }))).toBe("unknown-rule");
  await freshBinding({ RULES: "none" });
  expect(await getCode(limiter.limit({ rule: "mail", key: "ann" }))).toBe("invalid-config");
});

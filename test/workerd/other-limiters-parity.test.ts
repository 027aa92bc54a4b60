/**
 * Behavior that users of express-rate-limit, hono-rate-limiter and Upstash rely on. The tests of those projects
 * suggested the topics. The cases were written for Onecount.
 */

import { type Context, Hono } from "hono";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { rateLimit } from "../../presets/hono.ts";
import { createLimiter, getLimitResult } from "../../presets/library.ts";
import type { RateLimiter } from "../../presets/service-binding.ts";
import { freshBinding } from "./fresh-api.ts";
import { type App, FRAMEWORKS, freshApp, getFetch } from "./fresh-app.ts";
import { createRule } from "./fresh-worker.ts";

const HOUR_MS = 3_600_000;
const getStatuses = async (app: App, ...paths: readonly string[]): Promise<number[]> => {
  const statuses: number[] = [];
  for (const path of paths) {
    statuses.push((await app.fetch(path)).status);
  }
  return statuses;
};

describe.each(Object.entries(FRAMEWORKS))("%s", (_name, createFetch) => {
  it("restores the full quota in each window, however many requests were rejected", async () => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const app = freshApp(
      createFetch({ rules: { test: createRule({ limit: 2, window: "1h", threshold: 2, grace: 0 }) } }),
    );
    for (let window = 0; window < 3; window += 1) {
      expect(await getStatuses(app, "/", "/", "/", "/", "/")).toEqual([200, 200, 429, 429, 429]);
      vi.setSystemTime(Date.now() + HOUR_MS);
    }
  });

  it("allows exactly the limit out of a burst of concurrent requests", async () => {
    const app = freshApp(createFetch({ rules: { test: createRule({ limit: 7, threshold: 3, grace: 0 }) } }));
    const responses = await Promise.all(Array.from({ length: 20 }, () => app.fetch()));
    expect(responses.filter(({ status }) => status === 200)).toHaveLength(7);
  });

  it("does not mutate its options", async () => {
    const rule = Object.freeze(createRule({ limit: 1, threshold: 1 }));
    const app = freshApp(
      createFetch(Object.freeze({ rules: Object.freeze({ test: rule }) }), Object.freeze({})),
    );
    expect(await getStatuses(app, "/", "/")).toEqual([200, 429]);
  });
});

describe("a per-key limiter in front of a global limiter", () => {
  const key = (c: Context) => c.req.query("key");
  const respondWith = (status: number) => () => new Response(null, { status });
  let limitedApp: App;
  beforeEach(() => {
    const app = new Hono();
    const each = createLimiter({ rules: { each: createRule({ limit: 2, threshold: 1 }) } });
    const all = createLimiter({
      rules: { all: createRule({ key: ["all"], limit: 5, threshold: 3, grace: 0 }) },
    });
    app.use(
      rateLimit(each, { key, onDenied: respondWith(420) }),
      rateLimit(all, { onDenied: respondWith(503) }),
    );
    app.get("/", (c) => c.json(getLimitResult(c)));
    limitedApp = freshApp(getFetch(app));
  });

  it("each rejects with its own response, and the second does not count requests that the first rejects", async () => {
    const paths = ["1", "2", "1", "1", "1", "1", "2", "3", "3"].map((key) => `/?key=${key}`);
    expect(await getStatuses(limitedApp, ...paths)).toEqual([200, 200, 200, 420, 420, 420, 200, 200, 503]);
  });

  it("the handler sees the quota with the least remaining", async () => {
    const getQuota = async (key: string) => {
      const { rule, remaining } = (await (await limitedApp.fetch(`/?key=${key}`)).json()) as Record<
        string,
        unknown
      >;
      return [rule, remaining];
    };
    expect([
      await getQuota("4"),
      await getQuota("5"),
      await getQuota("6"),
      await getQuota("7"),
      await getQuota("8"),
    ]).toEqual([
      ["each", 1],
      ["each", 1],
      ["each", 1],
      ["each", 1],
      ["all", 0],
    ]);
  });
});

describe("a caller of the service binding", () => {
  const rule = "named";
  const named = createRule({ match: false, limit: 10, threshold: 3, grace: 0 });
  let limiter: RateLimiter;
  beforeEach(async () => {
    const RULES = { [rule]: named };
    limiter = await freshBinding({ RULES, KEY_SECRET: crypto.randomUUID() });
  });

  it("can still spend the remaining quota after a cost that was too large", async () => {
    const costs = [8, 5, 2, 1];
    const results: boolean[] = [];
    for (const cost of costs) {
      results.push((await limiter.limit({ rule, key: "a", cost })).success);
    }
    expect(results).toEqual([true, false, true, false]);
  });

  it("can use limit, peek and reset with special characters in the key, without affecting other keys", async () => {
    const keys = ["user*", "user?[1]", "user\\", "2001:db8::1", "über 😀", "a/b c%2F"];
    const RULES = Object.fromEntries(keys.map((_, at) => [`named-${at}`, named]));
    limiter = await freshBinding({ RULES, KEY_SECRET: crypto.randomUUID() });
    // These run concurrently, because each reset waits for the isolates that other files left behind.
    const checks = keys.map(async (key, at) => {
      const rule = `named-${at}`;
      const others = ["user", "*", `x${key}`];
      for (const one of [key, ...others]) {
        await limiter.limit({ rule, key: one, cost: 4 });
      }
      expect((await limiter.peek({ rule, key })).remaining).toBe(6);
      await limiter.reset(rule, key);
      expect((await limiter.peek({ rule, key })).remaining).toBe(10);
      for (const other of others) {
        expect((await limiter.peek({ rule, key: other })).remaining).toBe(6);
      }
    });
    await Promise.all(checks);
  });

  it("waits in acquire for at most waitMs, and not at all if quota remains", async () => {
    expect(await limiter.acquire({ rule, key: "a", cost: 10, waitMs: 60_000 })).toMatchObject({
      success: true,
    });
    const denied = await limiter.acquire({ rule, key: "a", waitMs: 50 });
    expect(denied).toMatchObject({ success: false, ticket: expect.any(String) });
  });
});

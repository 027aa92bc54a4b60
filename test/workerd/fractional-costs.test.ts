/** Every way to pass a cost rounds a fraction up, but ignores floating-point noise. */
import { env } from "cloudflare:workers";
import { describe, expect, it } from "vitest";
import { createLimiter } from "../../presets/core.ts";
import { createApiClient, freshBinding } from "./fresh-api.ts";
import { type Callbacks, freshApp, getFetch } from "./fresh-app.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const EXACT = { limit: 100, threshold: 1, lease: 0, grace: 0, deadline: "10s" } as const;
const request = { rule: "test", key: "ann" };

/** Returns what the middleware has charged for one request, as the next request sees it. */
async function measureMiddleware(
  rule: object,
  callbacks: Callbacks,
  headers: HeadersInit = {},
): Promise<number> {
  const rules = { test: createRule({ ...EXACT, ...rule }) };
  const handler = createLimiter({ rules }).protect(() => new Response(null, { headers }), callbacks);
  const app = freshApp(getFetch(handler));
  const response = await app.fetch("/", { headers });
  return 100 - Number(/r=(\d+)/.exec(response.headers.get("RateLimit") ?? "")?.[1]);
}

describe.each([
  [3.0000000000000004, 3],
  [(100.01 - 100) * 100, 1],
  [3.000001, 4],
  [1e-12, 1],
])("the cost %d is charged as %i", (cost, charged) => {
  it("by the methods", async () => {
    const bindings = { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() };
    const limiter = createLimiter({ env: bindings, rules: { api: { ...EXACT, window: "30d" } } });
    expect((await limiter.limit("api", "ann", { cost })).remaining).toBe(100 - charged);
  });

  it("by the middleware", async () => {
    const byHeader = { cost: { by: "header:x-cost", max: 50 } };
    expect([
      await measureMiddleware({ cost }, {}),
      await measureMiddleware({}, { cost: () => cost }),
      await measureMiddleware(byHeader, {}, { "x-cost": String(cost) }),
    ]).toEqual([charged, charged, charged]);
  });

  it("by the HTTP API", async () => {
    const client = createApiClient(
      await freshWorker({ RULES: { test: createRule(EXACT) }, ADMIN_TOKEN: "secret" }),
      "secret",
    );
    expect(await client.limit({ ...request, cost })).toMatchObject({ remaining: 100 - charged });
  });

  it("by refunds and settlements", async () => {
    const binding = await freshBinding({
      RULES: { test: createRule(EXACT) },
      KEY_SECRET: crypto.randomUUID(),
    });
    await binding.limit({ ...request, cost: 50 });
    expect((await binding.refund({ ...request, cost })).remaining).toBe(50 + charged);
    const { receipt = "" } = await binding.acquire({ ...request, cost: 10 });
    await binding.settle({ receipt, cost });
    expect(await binding.inspect("test", "ann")).toMatchObject([{ count: 50 }]);
  });
});

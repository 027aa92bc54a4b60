/** The numbers that the client of a token bucket sees. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE } from "../support/deployment.ts";

it.each([
  [600, 10, 0],
  [1, 1, 9],
])("with a rate of %i and a burst of 10, a cost of %i leaves %i", async (limit, cost, remaining) => {
  const site = await deploy({
    rules: { api: { algorithm: "token-bucket", limit, burst: 10, window: "1m" } },
  });
  const { limiter } = site.startIsolate();
  expect(await limiter.limit("api", "ann", { cost })).toMatchObject({ remaining });
  expect(await limiter.reserve("api", "bob", { cost })).toMatchObject({ remaining });
});

it.each([{ plan: "pro" }, { limit: 1_000 }])(
  "a bucket that is full under %j stays full after a downgrade",
  async (pro) => {
    const site = await deploy({
      rules: { api: { algorithm: "token-bucket", limit: 100, limits: { pro: 1_000 }, window: "1h" } },
    });
    const { limiter } = site.startIsolate();
    for (let sent = 0; sent < 40; sent += 1) {
      await limiter.limit("api", "ann", { ...pro, cost: 10 });
      await site.advance(MINUTE);
    }
    expect((await limiter.peek("api", "ann", { plan: "free" })).remaining).toBe(100);
    expect((await limiter.limit("api", "ann", { cost: 100 })).success).toBe(true);
    await site.resetObjects();
    await site.advance(6 * MINUTE);
    expect((await limiter.peek("api", "ann")).remaining).toBe(10);
  },
);

describe.each([
  ["legacy", ["X-RateLimit-Limit", "X-RateLimit-Remaining"]],
  ["draft-6", ["RateLimit-Limit", "RateLimit-Remaining"]],
  ["draft-7", ["RateLimit"]],
] as const)("the %s headers of a bucket with a rate of 1 and a burst of 10", (headers, names) => {
  it.each([
    ["the rule's limit", {}, undefined, [10, 9]],
    ["a plan with a rate of 3", { plan: () => "pro" }, undefined, [30, 29]],
    ["a limit of 2 from code", { limit: () => 2 }, undefined, [20, 19]],
    ["an override of 4", {}, 4, [40, 39]],
  ] as const)("report the burst as the limit under %s", async (_, options, override, expected) => {
    const site = await deploy({
      worker({ createLimiter }) {
        const api = {
          algorithm: "token-bucket",
          limit: 1,
          burst: 10,
          limits: { pro: 3 },
          window: "1h",
          exact: true,
        } as const;
        const limiter = createLimiter({ rules: { api }, headers });
        // The handler's own quota is less strict, so the merged headers have the limiter's.
        const own = { "X-RateLimit-Limit": "99", "X-RateLimit-Remaining": "98" };
        const respond = () => new Response("ok", { headers: own });
        return { limiter, fetch: limiter.protect(respond, "api", { key: () => "ann", ...options }).fetch };
      },
    });
    const isolate = site.startIsolate();
    if (override !== undefined) {
      await isolate.limiter.override("api", "ann", override, "1h");
    }
    const response = await isolate.fetch();
    const numbers = names
      .map((name) => response.headers.get(name))
      .join()
      .match(/\d+/g);
    expect(numbers?.slice(0, 2).map(Number)).toEqual(expected);
  });
});

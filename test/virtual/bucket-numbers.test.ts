/** The numbers that the client of a token bucket sees. */
import { expect, it } from "vitest";
import { deploy, MINUTE } from "./support/deployment.ts";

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
    expect((await limiter.peek("api", "ann")).remaining).toBe(100);
    expect((await limiter.limit("api", "ann", { cost: 100 })).success).toBe(true);
    await site.resetObjects();
    await site.advance(6 * MINUTE);
    expect((await limiter.peek("api", "ann")).remaining).toBe(10);
  },
);

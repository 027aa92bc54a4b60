/** What a client is charged, with real Durable Objects. `virtual/charges.test.ts` has the cases that depend on time. */
import { env } from "cloudflare:workers";
import { expect, it } from "vitest";
import { createLimiter, type RuleDefinition } from "../../presets/core.ts";

const create = (rule: object) =>
  createLimiter({
    env: { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() },
    rules: { api: { limit: 10, window: "30d", exact: true, deadline: "10s", ...rule } as RuleDefinition },
  });

it("cost.hold multiplies no cost", async () => {
  const limiter = create({ cost: { by: "response-header:x-tokens", hold: 5, max: 5 } });
  await (await limiter.reserve("api", "ann")).settle(2);
  expect((await limiter.limit("api", "ann", { cost: 3 })).remaining).toBe(5);
});

it("a cost that exceeds the remaining quota starts a ban, and one above a limit from code does not", async () => {
  const limiter = create({ block_for: "1h" });
  await limiter.limit("api", "ann", { cost: 9 });
  expect((await limiter.limit("api", "ann", { cost: 3 })).reason).toBe("blocked");
  expect((await limiter.limit("api", "bob", { cost: 3, limit: 2 })).reason).toBe("too-large");
});

it("a token bucket keeps the debt of a settlement", async () => {
  const limiter = create({ algorithm: "token-bucket", window: "1d" });
  await (await limiter.reserve("api", "ann")).settle(100);
  expect((await limiter.peek("api", "ann")).retryAfter).toBeGreaterThan(8 * 86_400);
});

it("a repeated reservation gets the first receipt, until a cancellation frees its key", async () => {
  const limiter = create({});
  const reserve = () => limiter.reserve("api", "ann", { cost: 6, idempotencyKey: "job" });
  await (await reserve()).cancel();

  const first = await reserve();
  expect(first).toMatchObject({ success: true, duplicate: false, used: 6 });
  expect(await reserve()).toMatchObject({ success: true, duplicate: true, receipt: first.receipt, used: 6 });
  await first.settle(2);
  expect(await reserve()).toMatchObject({ success: true, duplicate: true, receipt: first.receipt, used: 2 });
});

it("reserveAll asks all owners at once, and one of several parallel callers gets the last units", async () => {
  const rule = { limit: 1, window: "30d", deadline: "10s" } as const;
  const limiter = createLimiter({
    env: { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() },
    rules: { first: rule, second: rule },
  });
  const reserve = () => limiter.reserveAll({ first: "ann", second: "ann" });
  const results = await Promise.all([reserve(), reserve(), reserve()]);
  expect(results.filter(({ success }) => success)).toHaveLength(1);

  // The second owner has seen a call that the first one rejects, and holds nothing for it.
  expect(await limiter.reserveAll({ first: "ann", second: "bob" })).toMatchObject({
    success: false,
    rule: "first",
  });
  expect(await limiter.reserve("second", "bob")).toMatchObject({ success: true });
});

it("a refund that changes nothing says so", async () => {
  expect((await create({}).refund("api", "ann")).warning).toMatch(/^nothing was refunded/);
});

/** `test/virtual/bans/manual-and-automatic.test.ts` covers every way in, and the ends of the bans. */
import { env } from "cloudflare:workers";
import { expect, it } from "vitest";
import { createLimiter } from "../../presets/core.ts";

async function startWithAutomaticBan() {
  const limiter = createLimiter({
    rules: { login: { match: false, limit: 1, window: "1d", block_for: "2d", deadline: "10s" } },
    env: { ...env, RULES: undefined, KEY_SECRET: crypto.randomUUID() },
  });
  await limiter.limit("login", "ann");
  await limiter.limit("login", "ann");
  expect(await limiter.peek("login", "ann")).toMatchObject({ reason: "blocked" });
  return limiter;
}

it("a manual ban under a longer automatic one outlasts a reset, and ends with unban", async () => {
  const limiter = await startWithAutomaticBan();
  await limiter.block("login", "ann", "1h");
  const { reason, retryAfter } = await limiter.reset("login", "ann");
  expect([reason, retryAfter <= 3_600]).toEqual(["blocked", true]);
  expect(await limiter.unban("login", "ann")).toMatchObject({ found: true, success: true });
});

it("a rejection after an unban starts no ban", async () => {
  const limiter = await startWithAutomaticBan();
  await limiter.unban("login", "ann");
  expect(await limiter.limit("login", "ann")).toMatchObject({ success: false });
  expect(await limiter.peek("login", "ann")).toMatchObject({ reason: "limit" });
});

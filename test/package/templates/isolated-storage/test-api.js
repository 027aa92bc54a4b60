/** The runtime of this pool does not tell a Durable Object its name, which a hub needs. */
import { createLimiter } from "onecount/core";
import { advanceTime, resetLimiters } from "onecount/testing";
import { expect, it, vi } from "vitest";

it("the hub works after resetLimiters", async () => {
  const errors = vi.spyOn(console, "error");
  const limiter = createLimiter({ rules: { api: { limit: 5, window: "1h", deadline: "10s" } } });
  await resetLimiters();
  expect((await limiter.limit("api", "ann")).success).toBe(true);
  await advanceTime("1s");
  expect(errors).not.toHaveBeenCalled();
});

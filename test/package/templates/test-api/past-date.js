/** Tests that set the clock to the past, in the Workers runtime. */
import { createLimiter, KeyOwner } from "onecount/core";
import { advanceTime, resetLimiters } from "onecount/testing";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

const limiter = createLimiter({ rules: { daily: { limit: 20, window: "day", deadline: "10s" } } });

describe.each([
  ["all timers", undefined],
  ["only Date", { toFake: ["Date"] }],
])("with a fake of %s", (_name, options) => {
  beforeEach(async () => {
    await resetLimiters();
    vi.useFakeTimers(options);
    vi.setSystemTime(new Date("2025-03-10T12:00:00Z"));
  });
  afterEach(() => {
    vi.useRealTimers();
    vi.restoreAllMocks();
  });

  it("a daily quota resets, and no alarm fires early", async () => {
    const alarm = vi.spyOn(KeyOwner.prototype, "alarm");
    for (let remaining = 19; remaining >= 0; remaining -= 1)
      expect(await limiter.limit("daily", "ann")).toMatchObject({ success: true, remaining });
    await limiter.block("daily", "bob", "1h");
    await advanceTime("1d");
    for (const key of ["ann", "bob"])
      expect(await limiter.limit("daily", key)).toMatchObject({ success: true, remaining: 19 });
    expect(alarm).not.toHaveBeenCalled();
  });
});

/** What version 0.2.0 has stored for rules in code: plans, bare keys, a window for each call, and concurrency slots. */
import { expect, it } from "vitest";
import { deploy, MINUTE } from "../support/deployment.ts";
import { COMMITS, loadRecording } from "./recording.ts";

const EXACT = { threshold: 1, lease: 0 };
const rules = {
  api: { ...EXACT, limit: 10, limits: { pro: 20 }, window: "month" },
  keyed: { ...EXACT, match: { path: "/" }, key: ["header:x-api-key"], limit: 10, window: "month" },
  auth: { ...EXACT, limit: 10, window: "1h" },
  slots: { limit: 1, algorithm: "concurrent", hold_max: "1h" },
} as const;

it("the current code finds them under the same rules", async () => {
  const site = await deploy({ rules });
  const { week, slot } = await loadRecording(site, {
    name: "rules-in-code",
    commit: COMMITS["0.2.0"],
    async write() {
      const { limiter, fetch } = site.startIsolate();
      await limiter.limit("api", "ann", { cost: 12, plan: "pro" });
      await fetch("/", { headers: { "x-api-key": "from-header" } });
      await limiter.limit("keyed", "bare", { cost: 4 });
      await limiter.block("keyed", "bare-banned", "7d");
      await limiter.limit("auth", "ann", { cost: 2, window: "7d" });
      await limiter.limit("auth", "ann", { cost: 3, window: 7_200 });
      await limiter.block("auth", "eve", "7d", { window: "7d" });
      const week = await limiter.reserve("auth", "bob", { cost: 6, window: "7d", hold: "1h" });
      const slot = await limiter.reserve("slots", "bob", { hold: "1h" });
      await site.advance(MINUTE);
      return { week: week.receipt as string, slot: slot.receipt as string };
    },
  });

  const { limiter } = site.startIsolate();
  expect(await limiter.peek("api", "ann", { plan: "pro" })).toMatchObject({ remaining: 8, limit: 20 });
  expect(await limiter.peek("keyed", "header:x-api-key=from-header")).toMatchObject({ remaining: 9 });
  expect(await limiter.peek("keyed", "bare")).toMatchObject({ remaining: 6 });
  expect(await limiter.peek("keyed", "bare-banned")).toMatchObject({ reason: "blocked" });
  expect(await limiter.peek("auth", "ann", { window: "7d" })).toMatchObject({ remaining: 8 });
  expect(await limiter.peek("auth", "ann", { window: 7_200 })).toMatchObject({ remaining: 7 });
  expect(await limiter.peek("auth", "eve", { window: "7d" })).toMatchObject({ reason: "blocked" });

  expect(await limiter.reserve("slots", "bob")).toMatchObject({ reason: "limit" });
  expect([await limiter.settle(week, 2), await limiter.settle(slot, 0)]).toEqual([true, true]);
  expect(await limiter.peek("auth", "bob", { window: "7d" })).toMatchObject({ remaining: 8 });
  expect(await limiter.reserve("slots", "bob")).toMatchObject({ success: true });
});

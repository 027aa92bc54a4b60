/** Usage records count each allowed request once, even if it counts under the plans of two methods. */
import { expect, it } from "vitest";
import { DAY, deploy, MINUTE } from "../support/deployment.ts";

it.each([{}, { exact: true }, { count: { status: [200] } }])(
  "a method override is billed once with %j",
  async (fields) => {
    const limits = { by: "method", POST: 100, PATCH: 50 } as const;
    const site = await deploy({
      rules: { api: { match: { path: "/" }, limit: 1_000, limits, window: "month", usage: true, ...fields } },
    });
    const { limiter, fetch } = site.startIsolate();
    await fetch("/", { method: "PATCH" });
    for (let sent = 0; sent < 10; sent += 1) {
      await fetch("/", { method: "POST", headers: { "X-HTTP-Method-Override": "PATCH" } });
    }
    for (const ms of [2 * MINUTE, 2 * DAY]) {
      await site.advance(ms);
      expect((await limiter.usage("api", "203.0.113.1")).allowed).toBe(11);
    }
  },
);

import { expect, it } from "vitest";
import { deploy } from "../support/deployment.ts";

it.each(["fixed-window", "sliding-window", "token-bucket"] as const)(
  "%s: each call after a refund lowers remaining",
  async (algorithm) => {
    const site = await deploy({ rules: { api: { match: false, algorithm, limit: 5, window: "1h" } } });
    const { limiter } = site.startIsolate();
    await limiter.limit("api", "ann");
    await limiter.refund("api", "ann");
    for (const remaining of [4, 3, 2, 1, 0]) {
      expect(await limiter.limit("api", "ann")).toMatchObject({ success: true, remaining });
    }
  },
);

/** A banned client is told to retry once its ban has ended and its cost fits. */
import { expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { CLIENT_IP, deployRule } from "../support/single-rule.ts";

it.each(["limit", "peek", "reserve"] as const)(
  "`%s` includes a request that a new isolate allowed just before the ban",
  async (method) => {
    const { site, isolate } = await deployRule({ limit: 5, window: "6h" });
    await isolate.limiter.limit("api", CLIENT_IP, { cost: 3 });
    // This isolate asks its hub and the owner at once, so the owner expects that the charge may be refunded.
    await site.startIsolate().fetch("/");
    await isolate.limiter.block("api", CLIENT_IP, "30m");
    const { retryAfter = 0 } = await site.startIsolate().limiter[method]("api", CLIENT_IP, { cost: 2 });
    await site.advance(retryAfter * SECOND);
    expect(await isolate.limiter.limit("api", CLIENT_IP, { cost: 2 })).toMatchObject({ success: true });
  },
);

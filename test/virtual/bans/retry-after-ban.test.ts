/** After a ban or an override, a retry at the time in `retryAfter` is allowed. */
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

it("a command's result includes a request that a new isolate has just allowed", async () => {
  const { site, isolate } = await deployRule({ limit: 5, window: "6h" });
  await isolate.limiter.limit("api", CLIENT_IP, { cost: 3 });
  await site.startIsolate().fetch("/");
  const { retryAfter = 0 } = await isolate.limiter.override("api", CLIENT_IP, 4, "30m");
  await site.advance(retryAfter * SECOND);
  expect((await isolate.fetch("/")).status).toBe(200);
});

it("`peek` with a header's value includes the usage of its requests", async () => {
  const { site, isolate } = await deployRule({ limit: 1, window: "6h", key: ["header:x-api-key"] });
  const send = async () => (await isolate.fetch("/", { headers: { "x-api-key": "ann" } })).status;
  expect([await send(), await send()]).toEqual([200, 429]);
  await isolate.limiter.block("api", "ann", "30m");
  const { retryAfter = 0 } = await isolate.limiter.peek("api", "ann");
  await site.advance(retryAfter * SECOND);
  expect(await send()).toBe(200);
});

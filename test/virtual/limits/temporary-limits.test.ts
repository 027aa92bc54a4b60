/** A retry time that lies after the end of an override or a top-up depends on the limit that follows. */
import { describe, expect, it } from "vitest";
import { HOUR, SECOND } from "../support/deployment.ts";
import { deployRule } from "../support/single-rule.ts";

const MONTHLY = { limit: 6, window: "month", exact: true };
const OVERRIDE_SECONDS = 7_200;

it.each([
  ["pro", undefined],
  [undefined, "pro"],
])("under an override, a rejection for the plan %s does not set the retry time for %s", async (...plans) => {
  const { site, isolate } = await deployRule({ ...MONTHLY, limits: { pro: 12 } });
  const { limiter } = isolate;
  await limiter.limit("api", "ann", { cost: 8, plan: "pro" });
  await limiter.override("api", "ann", 3, OVERRIDE_SECONDS);
  await site.advance(SECOND);
  for (const plan of plans) {
    const { success, retryAfter } = await limiter.limit("api", "ann", { cost: 2, plan });
    expect([success, retryAfter <= OVERRIDE_SECONDS]).toEqual([false, plan === "pro"]);
  }
});

it("a retry time counts a request that another isolate has just allowed", async () => {
  const { site, isolate } = await deployRule(MONTHLY);
  await isolate.limiter.limit("api", "ann", { cost: 2 });
  await site.advance(HOUR);
  await site.startIsolate().limiter.limit("api", "ann", { cost: 2 });
  await isolate.limiter.override("api", "ann", 3, OVERRIDE_SECONDS);
  const { retryAfter } = await isolate.limiter.limit("api", "ann", { cost: 3 });
  await site.advance(retryAfter * SECOND);
  expect((await isolate.limiter.limit("api", "ann", { cost: 3 })).success).toBe(true);
});

describe.each(["limit", "peek", "reserve"] as const)("%s", (method) => {
  it("has no retry time for a cost that needs a used top-up, under a permanent override", async () => {
    const { site, isolate } = await deployRule(MONTHLY);
    const { limiter } = isolate;
    await limiter.override("api", "ann", 3, "forever");
    await limiter.topUp("api", "ann", 3);
    await limiter.limit("api", "ann", { cost: 2 });
    await site.advance(SECOND);
    expect(await limiter[method]("api", "ann", { cost: 5 })).toMatchObject({
      reason: "too-large",
      retryAfter: 0,
    });
  });

  describe.each(["a top-up", "an override"])("under %s from 6 to 20", (kind) => {
    async function start(used: number) {
      const { site, isolate } = await deployRule(MONTHLY);
      const { limiter } = isolate;
      if (kind === "a top-up") {
        await limiter.topUp("api", "ann", 14);
      } else {
        await limiter.override("api", "ann", 20, OVERRIDE_SECONDS);
      }
      await limiter.limit("api", "ann", { cost: used });
      await site.advance(SECOND);
      return { site, limiter, send: (cost: number) => limiter[method]("api", "ann", { cost }) };
    }

    it("has a retry time only for a cost that fits afterwards", async () => {
      const { send } = await start(15);
      expect(await send(7)).toMatchObject({ reason: "too-large", retryAfter: 0 });
      expect(await send(6)).toMatchObject({ reason: "limit", retryAfter: expect.toSatisfy((s) => s > 0) });
    });

    it.each([0, 15])(
      "has none for a cost that no longer fits when a ban ends, after a usage of %i",
      async (used) => {
        const { site, limiter, send } = await start(used);
        await limiter.block("api", "ann", "30d");
        await site.advance(SECOND);
        expect(await send(7)).toMatchObject({ reason: "too-large", retryAfter: 0 });
        expect(await send(6)).toMatchObject({
          reason: "blocked",
          retryAfter: expect.toSatisfy((s) => s > 0),
        });
        await limiter.block("api", "ann", "forever");
        await site.advance(SECOND);
        expect(await send(7)).toMatchObject({ reason: "blocked", retryAfter: 0 });
      },
    );

    it("waits for quota that is only reserved", async () => {
      const { limiter, send } = await start(1);
      await limiter.reserve("api", "ann", { cost: 14 });
      expect(await send(7)).toMatchObject({ reason: "limit", retryAfter: 1 });
    });
  });
});

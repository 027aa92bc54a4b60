/** Objects of version 0.3.0 do not recognize a retry, so they must never get one that would act twice. */
import { describe, expect, it } from "vitest";
import { RELEASE_0_3, releasedSource } from "../../../loadtest/tools/released.ts";
import { deploy, SECOND } from "../support/deployment.ts";

const SOURCES = { old: releasedSource(RELEASE_0_3), new: undefined };

async function start(release: keyof typeof SOURCES) {
  const site = await deploy({ rules: { api: { limit: 10, window: "month" } } });
  await site.redeployObjects({ source: SOURCES[release] });
  const { limiter } = site.startIsolate();
  await limiter.setCount("api", "ann", 5);
  return { site, limiter };
}

describe.skipIf(SOURCES.old === undefined)("next to version 0.3.0", () => {
  it.each([
    ["old", "old"],
    ["old", "new"],
    ["new", "old"],
  ] as const)(
    "a top-up and a refund never act twice if the %s object's reply is lost, and the %s object takes over",
    async (first, second) => {
      for (const method of ["topUp", "refund"]) {
        for (const lostCall of [1, 2]) {
          const { site, limiter } = await start(first);
          let calls = 0;
          const heal = site.network.inject({ method: "command" }, () =>
            ++calls === lostCall ? { losesReply: true, replyDelayMs: 2 * SECOND } : undefined,
          );
          const call = method === "topUp" ? limiter.topUp("api", "ann", 1) : limiter.refund("api", "ann");
          const possible = call.then(
            () => [6],
            () => [5, 6],
          );
          await site.advance(1.5 * SECOND);
          await site.redeployObjects({ source: SOURCES[second] });
          const remaining = await possible;
          heal();
          expect(remaining).toContain((await limiter.peek("api", "ann")).remaining);
        }
      }
    },
  );

  it("its objects get the retries of idempotent commands", async () => {
    const { site, limiter } = await start("old");
    let calls = 0;
    site.network.inject({ method: "command" }, () => ({ losesReply: ++calls % 2 === 1 }));
    const { receipt = "" } = await limiter.reserve("api", "ann");
    await limiter.settle(receipt, 2);
    await limiter.topUp("api", "ann", 10, { idempotencyKey: "order" });
    expect((await limiter.peek("api", "ann")).remaining).toBe(13);
  });
});

/** A command whose reply is lost acts once, whichever version sends it, executes it and gets the retry. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, SECOND } from "../support/deployment.ts";

const SOURCES = { previous: PREVIOUS, current: undefined };
type Version = keyof typeof SOURCES;

describe.skipIf(PREVIOUS === undefined).each(["previous", "current"] as const)(
  "from a %s Worker",
  (worker) => {
    async function start(objects: Version) {
      const site = await deploy({ rules: { api: { limit: 10, window: "month" } }, source: SOURCES[worker] });
      await site.redeployObjects({ source: SOURCES[objects] });
      const { limiter } = site.startIsolate();
      await limiter.setCount("api", "ann", 5);
      return { site, limiter };
    }

    it.each([
      ["previous", "current"],
      ["current", "previous"],
    ] as const)(
      "a top-up and a refund act once if the %s object's reply is lost, and the %s object takes over",
      async (first, second) => {
        for (const method of ["topUp", "refund"]) {
          const { site, limiter } = await start(first);
          let calls = 0;
          site.network.inject({ method: "command" }, () =>
            ++calls === 1 ? { losesReply: true, replyDelayMs: 2 * SECOND } : undefined,
          );
          const call = method === "topUp" ? limiter.topUp("api", "ann", 1) : limiter.refund("api", "ann");
          await site.advance(1.5 * SECOND);
          await site.redeployObjects({ source: SOURCES[second] });
          await call;
          expect(calls).toBeGreaterThan(1);
          expect((await limiter.peek("api", "ann")).remaining).toBe(6);
        }
      },
    );

    it("the other version's objects get the retries of idempotent commands", async () => {
      const { site, limiter } = await start(worker === "previous" ? "current" : "previous");
      let calls = 0;
      site.network.inject({ method: "command" }, () => ({ losesReply: ++calls % 2 === 1 }));
      const { receipt = "" } = await limiter.reserve("api", "ann");
      await limiter.settle(receipt, 2);
      await limiter.topUp("api", "ann", 10, { idempotencyKey: "order" });
      expect((await limiter.peek("api", "ann")).remaining).toBe(13);
    });
  },
);

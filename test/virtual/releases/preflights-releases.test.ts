/** The limits of preflights beside the previous release. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { CLIENT_IP, createCorsWorker, PREFLIGHT, postFromBrowser } from "../support/browser.ts";
import { deploy, type Rules, SECOND } from "../support/deployment.ts";

const createRules = (rule: object = {}) =>
  ({ api: { match: { path: "/*" }, limit: 3, window: "forever", ...rule } }) as Rules;

describe.skipIf(PREVIOUS === undefined)("beside the previous release", () => {
  it.each([{}, { count: "successes" }])(
    "its objects serve a browser's whole quota under %j",
    async (rule) => {
      const site = await deploy({ worker: createCorsWorker, rules: createRules(rule) });
      await site.redeployObjects({ source: PREVIOUS });
      const [first, second, { limiter }] = site.startIsolates(3);
      const postAfter = async (command: Promise<unknown>): Promise<number> => {
        await command;
        await site.advance(SECOND);
        return postFromBrowser([first, second], 15);
      };

      expect(await postFromBrowser([first, second], 8)).toBe(3);
      expect(await postAfter(limiter.reset("api", CLIENT_IP))).toBe(3);
      expect(await postAfter(limiter.override("api", CLIENT_IP, 10, "forever"))).toBe(7);
      expect(await postAfter(limiter.topUp("api", CLIENT_IP, 9, { carryOver: true }))).toBe(9);
    },
  );

  it("its Workers share the counters of preflights, and a browser that they have stopped gets in", async () => {
    const site = await deploy({ worker: createCorsWorker, rules: createRules(), source: PREVIOUS });
    const old = site.startIsolate();
    await site.redeployObjects({ source: undefined });
    await site.redeployWorkers({ source: undefined });
    const current = site.startIsolate();

    await old.limiter.override("api", CLIENT_IP, 10, "forever");
    await site.advance(SECOND);
    expect(await postFromBrowser([old], 8)).toBe(3);
    expect(await postFromBrowser([current, old], 7)).toBe(7);

    // The 10 preflights of those requests have used up the first counter.
    let passed = 0;
    for (let sent = 0; sent < 40; sent += 1) {
      passed += Number((await (sent % 2 ? old : current).fetch("/", PREFLIGHT)).ok);
    }
    expect(passed).toBe(10);
  });
});

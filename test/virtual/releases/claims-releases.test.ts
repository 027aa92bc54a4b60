/** Samples between version 0.12.0 and the current code. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { SECOND } from "../support/deployment.ts";
import { deployRule, getStatuses } from "../support/single-rule.ts";

describe.skipIf(PREVIOUS === undefined)("with version 0.12.0", () => {
  it.each(["redeployWorkers", "redeployObjects"] as const)(
    "%s: samples keep a spread client to its limit",
    async (method) => {
      // Isolates sample by chance. In this world, the claim arrives before the client has used its limit.
      const { site } = await deployRule({ limit: 20, window: "1m", spread: "auto" }, { seed: 1 });
      await site[method]({ source: PREVIOUS });
      const isolates = site.startIsolates(12);
      const statuses = [];
      for (let round = 0; round < 3; round++) {
        for (const isolate of isolates) {
          statuses.push(...(await getStatuses(isolate, 1)));
        }
        await site.advance(3 * SECOND);
      }
      expect(statuses.filter((status) => status === 200)).toHaveLength(20);
    },
  );
});

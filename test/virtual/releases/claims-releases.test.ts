/** Samples between version 0.4.0 and the current code. */
import { describe, expect, it } from "vitest";
import { RELEASE_0_4, releasedSource } from "../../../loadtest/tools/released.ts";
import { SECOND } from "../support/deployment.ts";
import { deployRule, getStatuses } from "../support/single-rule.ts";

const source = releasedSource(RELEASE_0_4);

describe.skipIf(source === undefined)("with version 0.4.0", () => {
  it("a hub passes on the samples of its isolates, which then keep to the limit", async () => {
    // Isolates sample by chance. In this world, the claim arrives before the client has used its limit.
    const { site } = await deployRule({ limit: 20, window: "1m", spread: "auto" }, { seed: 1 });
    await site.redeployWorkers({ source });
    const isolates = site.startIsolates(12);
    const statuses = [];
    for (let round = 0; round < 3; round++) {
      for (const isolate of isolates) {
        statuses.push(...(await getStatuses(isolate, 1)));
      }
      await site.advance(3 * SECOND);
    }
    expect(statuses.filter((status) => status === 200)).toHaveLength(20);
  });

  it("its owners discard a sample", async () => {
    const { site, isolate } = await deployRule({ limit: 12, window: "1m" });
    await site.redeployObjects({ source });
    await getStatuses(isolate, 3);
    await site.advance(SECOND);
    expect(site.objects("owner").map(({ storage }) => storage.rows.size)).toEqual([0]);
    expect(await getStatuses(isolate, 10)).toEqual([...Array(9).fill(200), 429]);
  });
});

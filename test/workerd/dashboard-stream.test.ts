/** The dashboard's event stream closes its hub connections when the dashboard disconnects. */
import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { describe, expect, it, vi } from "vitest";
import { REGIONS } from "../../shared/places/region.ts";
import { createRule, freshWorker } from "./fresh-worker.ts";

const ADMIN_TOKEN = "correct horse battery staple";
const RULES = { test: createRule() };
const headers = { Authorization: `Bearer ${ADMIN_TOKEN}` };

/** Returns the number of dashboard connections that the hubs hold open. */
async function countViewers(): Promise<number> {
  const counts = REGIONS.map((region) =>
    runInDurableObject(
      env.REGION_HUB.getByName(region),
      (_, state) =>
        state.getWebSockets("live").filter(({ readyState }) => readyState === WebSocket.OPEN).length,
    ),
  );
  return (await Promise.all(counts)).reduce((all, count) => all + count, 0);
}

const waitForViewers = (expected: number): Promise<void> =>
  vi.waitFor(async () => expect(await countViewers()).toBe(expected));

describe("a dashboard's connections to the hubs", () => {
  it("close when the dashboard disconnects", async () => {
    const worker = await freshWorker({ RULES, ADMIN_TOKEN });
    const streams = await Promise.all(
      Array.from({ length: 2 }, () => worker.fetch("/_onecount/v1/live", { headers })),
    );
    await waitForViewers(2 * REGIONS.length);
    await Promise.all(streams.map((stream) => stream.body?.cancel()));
    await waitForViewers(0);
  });
});

/** Banned networks next to version 0.3.0, which does not know them. */
import { expect, it } from "vitest";
import { RELEASE_0_3, releasedSource } from "../../loadtest/tools/released.ts";
import { DAY, deploy, SECOND } from "./support/deployment.ts";
import { getStatuses } from "./support/requests.ts";

const source = releasedSource(RELEASE_0_3);
const rules = { site: { match: { path: "/" }, limit: 1_000, window: "1m" } } as const;
const NETWORK = "198.51.100.0/24";

it.skipIf(source === undefined)(
  "a rollback suspends the ban of a network until the next upgrade",
  async () => {
    const site = await deploy({ rules });
    const observe = async () => {
      const pops = site.startIsolates(4);
      await getStatuses(pops, "/", { ip: "192.0.2.1" });
      await site.advance(SECOND);
      const statuses = await getStatuses(pops, "/", { ip: "198.51.100.7" });
      return { statuses, listed: (await pops[0].limiter.listBlocks()).blocks.length };
    };
    const suspended = { statuses: [200, 200, 200, 200], listed: 0 };
    const current = site.startIsolate();
    await site.redeployWorkers({ source });
    // These isolates of 0.3.0 receive the new list over their open connections.
    await observe();
    await current.limiter.block("site", NETWORK, "forever", { confirm: true });
    expect(await observe()).toEqual(suspended);

    await site.redeployObjects();
    await expect(current.limiter.block("site", "10.0.0.0/24", "1h", { confirm: true })).rejects.toThrow(
      "older release",
    );
    await site.advance(10 * DAY);
    expect(await observe()).toEqual(suspended);

    await site.redeploy({ source: undefined });
    expect(await observe()).toEqual({ statuses: [429, 429, 429, 429], listed: 1 });
    expect(site.lines.filter(({ text }) => text.includes("unreadable"))).toEqual([]);
  },
);

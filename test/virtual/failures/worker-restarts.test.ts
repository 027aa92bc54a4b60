/** Clients keep their remaining quota when a Worker is killed repeatedly, as happens under `wrangler dev`. */
import { expect, it } from "vitest";
import { deploy, SECOND } from "../support/deployment.ts";

// Six requests are enough to get a lease, which the isolate must return before it is killed.
it.each([
  [10, 3],
  [20, 6],
  [100, 6],
])(
  "a client gets exactly its limit of %i over four runs of a Worker that is killed a second after its last request",
  async (limit, perRun) => {
    const site = await deploy({
      rules: { api: { match: { path: "/**" }, limit, window: "1h", threshold: 1 } },
    });
    const statuses: number[] = [];
    for (const requests of [perRun, perRun, perRun, limit - 3 * perRun + 1]) {
      const isolate = site.startIsolate();
      for (let sent = 0; sent < requests; sent += 1) {
        statuses.push((await isolate.fetch("/")).status);
      }
      await site.advance(SECOND);
      await site.redeploy();
    }
    expect(statuses).toEqual([...Array(limit).fill(200), 429]);
  },
);

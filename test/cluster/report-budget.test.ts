/** Isolates that take turns to report, in workerd. */
import { expect, it } from "vitest";
import { LOCAL_TOKEN } from "../../loadtest/cluster/cluster.ts";
import { fetchMetrics } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const POPS = ["LHR", "CDG"];
const cluster = await ownCluster({
  rules: { site: { match: { path: "/**" }, limit: 1_000, spread: "off", window: "30d", deadline: "10s" } },
  pops: POPS,
  distance: 0,
  // The two isolates share a hub, so each gets a turn every three seconds.
  limits: { REPORTS_PER_SECOND: 0.7 },
});

const countDecisions = async (): Promise<number> =>
  Array.from(
    (await fetchMetrics(cluster)).matchAll(/^onecount_decisions_total\{.*rule="site".*\} (\d+)/gm),
  ).reduce((sum, [, count]) => sum + Number(count), 0);

it("reports that wait for their turn add up to the true total while a dashboard is open", async () => {
  const dashboard = await fetch(`${cluster.url}/v1/live`, {
    headers: { Authorization: `Bearer ${LOCAL_TOKEN}` },
  });
  expect(dashboard.status).toBe(200);
  let sent = 0;
  for (let round = 0; round < 3; round++) {
    for (const pop of POPS) {
      for (let count = 0; count < 20; count++, sent++) {
        expect((await send(cluster, pop, "/", newAddress())).status).toBe(200);
      }
    }
    await until("the reports", async () => (await countDecisions()) >= sent);
    expect(await countDecisions()).toBe(sent);
  }
  await dashboard.body?.cancel();
});

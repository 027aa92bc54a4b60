/** Metrics and the dashboard's stream next to version 0.12.0. */
import { expect, it } from "vitest";
import { buildBars, RANGES, sumTraffic } from "../../../plugins/dashboard/page/traffic/traffic.ts";
import { VirtualDashboard } from "../../../simulation/bill/dashboard.ts";
import { PREVIOUS } from "../../previous-release.ts";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, AS_ADMIN } from "../support/single-rule.ts";

it.runIf(PREVIOUS).each([
  ["Workers", PREVIOUS, undefined],
  ["Durable Objects", undefined, PREVIOUS],
])("an open dashboard counts a short visit once if the %s run 0.12.0", async (_, workers, objects) => {
  const site = await deploy({
    rules: { api: { match: { path: "/api/*" }, limit: 1_000, window: "1m" } },
    env: { ADMIN_TOKEN },
    start: "2027-01-05T00:00:40Z",
    source: workers,
  });
  await site.redeployObjects({ source: objects });
  const operator = site.startIsolate("ORD");
  const page = new VirtualDashboard(
    (route) => operator.fetch(`/_onecount/v1/${route}`, AS_ADMIN),
    () => site.now,
  );
  void page.readStream();
  await site.advance(5 * SECOND);

  // The reports exceed the hub's burst of rows, and the next request arrives in another minute.
  const isolate = site.startIsolate("CDG");
  for (let sent = 0; sent < 8; sent += 1) {
    await Promise.all([isolate.fetch("/api/items"), site.advance(SECOND)]);
  }
  await site.advance(MINUTE);
  await isolate.fetch("/api/items");
  await site.advance(3 * MINUTE);

  expect(sumTraffic(buildBars(page.state.memory.values(), RANGES["1h"], site.now)).requests).toBe(9);
});

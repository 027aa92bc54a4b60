/** An isolate's observations reach a real auditor. test/virtual checks the figures. */
import { expect, it } from "vitest";
import { fetchMetrics } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const cluster = await ownCluster({
  rules: { api: { match: { path: "/**" }, limit: 4, threshold: 3, window: "1h" } },
  pops: ["LHR"],
  distance: 0,
  // Every client is audited, instead of 1 %.
  limits: { AUDITED_FRACTION: 1, OBSERVE_INTERVAL: 200 },
});

it("a rule has accuracy metrics after its first audited request", async () => {
  const hasFigures = async () => /^onecount_accuracy_\w+{rule="api"}/m.test(await fetchMetrics(cluster));
  expect(await hasFigures()).toBe(false);
  await send(cluster, "LHR", "/", newAddress());
  await until("the auditor's figures", hasFigures);
});

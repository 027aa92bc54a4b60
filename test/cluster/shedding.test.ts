/** Load shedding in workerd, as clients and operators see it. */
import { expect, it } from "vitest";
import { fetchMetrics } from "./api-client.ts";
import { newAddress, send, until } from "./client.ts";
import { ownCluster } from "./clusters.ts";

const lines: string[] = [];
const cluster = await ownCluster({
  // The long deadline keeps a slow machine from looking like an outage.
  rules: {
    site: {
      match: { path: "/**" },
      limit: 3,
      threshold: 3,
      grace: 0,
      spread: "off",
      window: "30d",
      deadline: "10s",
    },
  },
  pops: ["LHR", "TYO"],
  distance: 0,
  // One announcement overloads these hubs, however slow the machine is.
  limits: { ANNOUNCEMENTS_PER_SECOND: 0.5 },
  onOutput: (line) => lines.push(line),
});

it("too many announcements send new clients to their owners, and the log and the metrics say so", async () => {
  const isDecidedBy = (source: string) => async () =>
    (await send(cluster, "TYO", "/", newAddress())).decision === source;
  await until("a local decision", isDecidedBy("credit"));
  expect(await fetchMetrics(cluster)).toContain('onecount_shedding{rule="site"} 0');

  const bots = Array.from({ length: 6 }, () => newAddress());
  for (const ip of bots) {
    for (let sent = 0; sent < 3; sent++) {
      await send(cluster, "LHR", "/", ip);
    }
  }
  await until("an owner to decide a first request", isDecidedBy("owner"));
  for (const ip of bots) {
    expect((await send(cluster, "TYO", "/", ip)).status).toBe(429);
  }

  const readLog = () => lines.filter((line) => line.includes('"shedding-'));
  await until("the log line", async () => readLog().length > 0);
  expect(await fetchMetrics(cluster)).toContain('onecount_shedding{rule="site"} 1');
  expect(readLog()).toEqual([expect.stringMatching(/"shedding-start".*"rule":"site".*high load/)]);
});

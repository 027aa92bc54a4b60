/** What a new ban waits for, and what it costs once it has arrived. */
import { expect, it } from "vitest";
import { DAY, MINUTE, SECOND } from "../support/deployment.ts";
import { callApi, deployRule } from "../support/single-rule.ts";

const NETWORK = "203.0.113.0/24";

it("a network's ban applies in the calling isolate when block resolves, even if its hub is slow", async () => {
  const { site, isolate } = await deployRule({ limit: 1_000, window: "1m" });
  await isolate.fetch();
  site.network.slow({ method: "frame-out" }, 1.5 * SECOND);
  await isolate.limiter.block("api", NETWORK, "1h", { confirm: true });
  expect((await isolate.fetch()).status).toBe(429);
});

it("the HTTP API does not wait until its own isolate has received a site-wide ban", async () => {
  const { site, isolate } = await deployRule({});
  await isolate.fetch();
  site.network.cut({ method: "frame-out" });
  const since = site.now;
  await callApi(isolate, "block", { rule: "*", key: "198.51.100.7", seconds: 60 });
  expect(site.now - since).toBeLessThan(2 * SECOND);
});

it("a network's ban is not sent again once all hubs have it", async () => {
  const { site, isolate } = await deployRule({});
  await isolate.limiter.block("api", NETWORK, "30d", { confirm: true });
  await site.advance(MINUTE);
  const countCopies = () => site.network.calls({ method: "changeNetworks" }).length;
  const copies = countCopies();
  await site.advance(3 * DAY);
  expect(countCopies()).toBe(copies);
});

it("a short ban from code does not replace an operator's ban that its hub has missed", async () => {
  const { site, isolate } = await deployRule({});
  const heal = site.network.fail({ from: "hub", to: "hub" });
  await callApi(isolate, "block", { rule: "api", key: NETWORK, seconds: 864_000, confirm: true });
  await site.startIsolate("NRT").limiter.block("api", NETWORK, "1h", { confirm: true });
  heal();
  await site.advance(DAY);
  expect((await site.startIsolate("NRT").limiter.listBlocks()).blocks).toHaveLength(1);
});

it("the ban of an IP address warns if the rule counts by another key", async () => {
  const { site, isolate } = await deployRule({ key: ["header:x-api-key"] });
  await isolate.limiter.block("api", "198.51.100.7", "1h");
  expect(JSON.stringify(site.logs("ineffective-call"))).toContain("still pass with another key");
});

it("a request without its key waits only once for a hub that does not reply", async () => {
  const all = { match: { path: "/" }, limit: 1_000, window: "1m", deadline: "200ms" } as const;
  const { site, isolate } = await deployRule(
    { ...all, key: ["query:key"], missing: "skip" },
    { rules: { all } },
  );
  site.network.cut({ to: "hub" });
  const since = site.now;
  expect((await isolate.fetch()).status).toBe(200);
  expect(site.now - since).toBe(200);
});

/** Each timer uses CPU time of the request that holds the hub connection, so an idle isolate fires few of them. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN } from "../support/single-rule.ts";
import { countTimers } from "../support/timers.ts";

const API: Rules = { api: { match: { path: "/api/*" }, limit: 100, window: "1m" } };
const LOGIN: Rules = {
  login: { match: { path: "/login" }, limit: 5, window: "15m", count: { status: [401] } },
};

describe.each(["core", "index"] as const)("with the entry %s", (entry) => {
  const deploySite = (rules: Rules) =>
    deploy({
      rules,
      env: { ADMIN_TOKEN },
      objects: ({ load }) => load(entry),
      worker({ load }) {
        const limiter = load(entry as "core").createLimiter({ rules });
        return { limiter, fetch: limiter.protect(() => new Response("ok")).fetch };
      },
    });

  it.each([
    ["under a per-minute rule", API, "/api/items"],
    ["under a login rule", LOGIN, "/login"],
    ["that matches no rule", API, "/about"],
  ])("a lone request %s fires at most 13 timers", async (_, rules, path) => {
    const site = await deploySite(rules);
    const fired = countTimers(site);
    const isolate = site.startIsolate();
    for (let minute = 1; minute <= 20; minute += 1) {
      await Promise.all([isolate.fetch(path, { ip: `192.0.2.${minute}` }), site.advance(MINUTE)]);
    }
    expect(fired.count).toBeGreaterThan(0);
    expect(fired.count / 20).toBeLessThanOrEqual(13);
  });

  it("a ban reaches an idle isolate within a second", async () => {
    const site = await deploySite(API);
    const [isolate, operator] = site.startIsolates(2);
    await Promise.all([isolate.fetch("/"), site.advance(15 * SECOND)]);
    await operator.limiter.block("api", "203.0.113.9", "1h");
    await site.advance(SECOND);
    expect((await isolate.fetch("/api/items", { ip: "203.0.113.9" })).status).toBe(429);
  });

  it("requests that come every ten seconds share their connections", async () => {
    const site = await deploySite(API);
    const isolate = site.startIsolate();
    for (let sent = 0; sent < 60; sent += 1) {
      await Promise.all([isolate.fetch("/about"), site.advance(10 * SECOND)]);
    }
    expect(site.network.calls({ method: "connect" }).length).toBeLessThanOrEqual(22);
  });

  it("a request replaces a connection that was cancelled over seven seconds ago", async () => {
    const site = await deploySite(API);
    const isolate = site.startIsolate();
    await Promise.all([isolate.fetch("/about"), site.advance(7.1 * SECOND)]);
    isolate.cancelInvocations();
    await site.advance(7 * SECOND);
    await isolate.fetch("/about");
    await site.advance(SECOND);
    expect(site.network.calls({ method: "connect" })).toHaveLength(2);
  });
});

it("an idle isolate reports at once when its hub asks for the busiest clients", async () => {
  const site = await deploy({ rules: API, env: { ADMIN_TOKEN } });
  const [isolate, operator] = site.startIsolates(2);
  await Promise.all([isolate.fetch("/api/items"), site.advance(7.5 * SECOND)]);
  expect(await operator.object("weur").busiest()).toMatchObject([{ used: 1 }]);
});

/** Usage reports of unusual ranges, and usage that reaches the collectors in unusual ways. */
import { expect, it } from "vitest";
import type { UsageReport } from "../../../plugins/usage/report-types.ts";
import { DAY, HOUR, MINUTE } from "../support/deployment.ts";
import { callApi, deployRule } from "../support/single-rule.ts";
import { deployUsage, JANUARY } from "../support/usage-views.ts";

const RULE = { limit: 1_000, window: "1m", usage: true };

it("a month's invoice is not mistaken for that of its last day", async () => {
  const { site, send } = await deployUsage();
  await send("ann", 7);
  await site.advanceTo("2027-02-02");
  const { limiter } = site.startIsolate();
  expect(await limiter.usage("api", "ann", JANUARY)).toMatchObject({ allowed: 7, final: true });
  expect(await limiter.usage("api", "ann", { ...JANUARY, from: "2027-01-31" })).toMatchObject({ allowed: 0 });
});

it("an old month is still reported by day, with a hash for each client", async () => {
  const { site, isolate } = await deployRule(RULE, { env: { KEY_DISPLAY: "hash" } });
  for (const cost of [3, 4]) {
    await isolate.limiter.limit("api", "ann", { cost });
    await site.advance(DAY);
  }
  await site.advanceTo("2027-03-15");
  const { usage } = await callApi<UsageReport>(
    isolate,
    `usage?rule=api&by=day&${new URLSearchParams(JANUARY)}`,
  );
  const key = expect.stringMatching(/^[0-9a-f]{16,}$/);
  expect(usage).toMatchObject([
    { key, allowed: 3 },
    { key, allowed: 4 },
  ]);
});

it("a slot that a shadow rule grants during an outage is recorded", async () => {
  const rule = { algorithm: "concurrent", window: undefined, hold_max: "1m", mode: "shadow", usage: true };
  const { site, isolate } = await deployRule(rule);
  site.network.fail({ to: "owner" });
  expect(await isolate.limiter.reserve("api", "ann")).toMatchObject({ success: true });
  await site.advance(MINUTE);
  expect(await isolate.limiter.usage("api", "ann", JANUARY)).toMatchObject({ allowed: 1 });
});

it("a client's usage under a short window is complete while its owner is unreachable", async () => {
  const { site, isolate } = await deployRule({ ...RULE, window: "1h", exact: true });
  for (let sent = 0; sent < 8; sent++) {
    await isolate.limiter.limit("api", "ann");
    await site.advance(20 * MINUTE);
  }
  site.network.fail({ to: "owner" });
  expect(await isolate.limiter.usage("api", "ann", JANUARY)).toMatchObject({ allowed: 8 });
});

it("collectors that lack nothing do not call each other for every report", async () => {
  const { site, isolate } = await deployRule(RULE);
  for (let sent = 0; sent < 30; sent++) {
    await isolate.fetch();
    await site.advance(MINUTE / 6);
  }
  expect(site.network.calls({ from: "usage:a:api", method: "usageSince" }).length).toBeLessThan(15);
});

it("a month's report includes usage that reached the collectors a day late", async () => {
  const { site, isolate } = await deployRule(RULE, { start: "2027-01-02T23:00Z" });
  const heal = site.network.fail({ from: isolate });
  await isolate.limiter.limit("api", "ann", { cost: 3 });
  await site.advance(2 * HOUR);
  await site.startIsolate().limiter.limit("api", "ann", { cost: 4 });
  await site.advance(DAY);
  heal();
  await isolate.limiter.limit("api", "ann", { cost: 5 });
  await site.advanceTo("2027-03-15");
  const query = `usage?rule=api&by=month&${new URLSearchParams(JANUARY)}`;
  expect(await callApi(isolate, query)).toMatchObject({ usage: [{ allowed: 12 }] });
});

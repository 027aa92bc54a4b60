/** Plans' windows and "forever" beside version 0.11.0, which knows neither. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { DAY, deploy } from "../support/deployment.ts";

const FREE = { plan: "free" };
const MONTHLY = { limit: 3, window: "month", limits: { free: 3, pro: 1_000 } };
const MIXED = { ...MONTHLY, limits: { free: { limit: 3, window: "day" }, pro: 1_000 } };
const FOREVER = { limit: 5, window: "forever" };
const FOREVER_WITH_PLAN = { ...FOREVER, limits: { free: { limit: 3, window: "day" } } };

const toRules = (api: object) => ({ api: { match: false, ...api } as never });
const start = (api: object) => deploy({ rules: toRules(api), start: "2027-03-10T10:00Z" });

describe.runIf(PREVIOUS)("version 0.11.0", () => {
  it.each([MIXED, FOREVER])("decides no call of the rule %j", async (rule) => {
    const site = await start({ ...rule, on_failure: "closed" });
    await site.redeployObjects({ source: PREVIOUS });
    const { limiter } = site.startIsolate();
    expect(await limiter.limit("api", "ann")).toMatchObject({ success: false, reason: "unavailable" });
    await expect(limiter.topUp("api", "ann", 5)).rejects.toMatchObject({ code: "unavailable" });
  });

  it("charges no credits twice after a rollback from a daily plan", async () => {
    const site = await start(MIXED);
    const { limiter } = site.startIsolate();
    await limiter.topUp("api", "ann", 100, { ...FREE, carryOver: true });
    for (let day = 0; day < 3; day += 1) {
      await site.advance(DAY);
      await limiter.limit("api", "ann", { ...FREE, cost: 13 });
    }

    await site.redeploy({ source: PREVIOUS, rules: toRules(MONTHLY) });
    for (const credits of [69, 68]) {
      expect(await site.startIsolate().limiter.limit("api", "ann", FREE)).toMatchObject({ credits });
      await site.advance(DAY);
    }

    await site.redeploy({ source: undefined, rules: toRules(MIXED) });
    expect(await site.startIsolate().limiter.limit("api", "ann", FREE)).toMatchObject({
      credits: 68,
      remaining: 70,
    });
  });

  it.each([FOREVER, FOREVER_WITH_PLAN])("keeps the count and the credits of %j", async (rule) => {
    const site = await start(rule);
    const { limiter } = site.startIsolate();
    const call = "limits" in rule ? FREE : {};
    await limiter.topUp("api", "bob", 10, { carryOver: true });
    for (const key of ["ann", "bob"]) {
      await limiter.limit("api", key, { cost: 3 });
    }
    await site.advance(DAY);
    for (const key of ["ann", "bob"]) {
      await limiter.limit("api", key, call);
    }

    await site.redeploy({ source: PREVIOUS, rules: toRules({ limit: 5, window: "year" }) });
    await site.startIsolate().limiter.limit("api", "eve");
    expect((await site.startIsolate().limiter.peek("api", "bob")).credits).toBe(10);
    await site.advance(1_200 * DAY);

    await site.redeploy({ source: undefined, rules: toRules(rule) });
    const current = site.startIsolate().limiter;
    expect(await current.limit("api", "ann")).toMatchObject({ remaining: 0, success: true });
    expect(await current.limit("api", "bob")).toMatchObject({ remaining: 10, credits: 10 });
  });
});

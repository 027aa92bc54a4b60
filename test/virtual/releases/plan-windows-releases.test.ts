/** Plans' windows and "forever" beside version 0.12.0. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { DAY, deploy } from "../support/deployment.ts";

const FREE = { plan: "free" };
const MIXED = { limit: 3, window: "month", limits: { free: { limit: 3, window: "day" }, pro: 1_000 } };
const FOREVER = { limit: 5, window: "forever" };
const FOREVER_WITH_PLAN = { ...FOREVER, limits: { free: { limit: 3, window: "day" } } };

const toRules = (api: object) => ({ api: { match: false, ...api } as never });
const start = (api: object) => deploy({ rules: toRules(api), start: "2027-03-10T10:00Z" });

describe.runIf(PREVIOUS)("version 0.12.0", () => {
  it.each([
    ["Workers", PREVIOUS, undefined],
    ["objects", undefined, PREVIOUS],
  ])("with its %s, a daily plan refills and a trial does not", async (_, source, objects) => {
    const site = await deploy({ rules: toRules(FOREVER_WITH_PLAN), start: "2027-03-10T10:00Z", source });
    await site.redeployObjects({ source: objects });

    for (const expected of [
      [3, 5],
      [3, 0],
    ]) {
      const { limiter } = site.startIsolate();
      const allowed: [number, number] = [0, 0];
      for (let call = 0; call < 7; call += 1) {
        allowed[0] += Number((await limiter.limit("api", "ann", FREE)).success);
        allowed[1] += Number((await limiter.limit("api", "bob")).success);
      }
      expect(allowed).toEqual(expected);
      await site.advance(DAY);
    }
  });

  it("charges no credits twice after a rollback from a daily plan", async () => {
    const site = await start(MIXED);
    const { limiter } = site.startIsolate();
    await limiter.topUp("api", "ann", 100, { ...FREE, carryOver: true });
    for (let day = 0; day < 3; day += 1) {
      await site.advance(DAY);
      await limiter.limit("api", "ann", { ...FREE, cost: 13 });
    }

    await site.redeploy({ source: PREVIOUS });
    for (const [cost, credits] of [
      [1, 69],
      [4, 68],
    ]) {
      expect(await site.startIsolate().limiter.limit("api", "ann", { ...FREE, cost })).toMatchObject({
        credits,
      });
      await site.advance(DAY);
    }

    await site.redeploy({ source: undefined });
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

    await site.redeploy({ source: PREVIOUS });
    await site.startIsolate().limiter.limit("api", "eve");
    expect((await site.startIsolate().limiter.peek("api", "bob")).credits).toBe(10);
    await site.advance(1_200 * DAY);

    await site.redeploy({ source: undefined });
    const current = site.startIsolate().limiter;
    expect(await current.limit("api", "ann")).toMatchObject({ remaining: 0, success: true });
    expect(await current.limit("api", "bob")).toMatchObject({ remaining: 10, credits: 10 });
  });
});

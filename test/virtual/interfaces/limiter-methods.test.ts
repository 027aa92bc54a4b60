/** The basic use of each algorithm and of each method of a limiter. Another POP observes every effect. */
import { describe, expect, it } from "vitest";
import { CONFIGURED_ALGORITHM_NAMES } from "../../../shared/algorithms/table.ts";
import { DAY, type DefaultWorker, deploy, MINUTE, SECOND } from "../support/deployment.ts";

describe("the algorithm", () => {
  it.each(CONFIGURED_ALGORITHM_NAMES.filter((name) => name !== "concurrent"))(
    "%s allows the limit over four POPs, and another request after the retry time",
    async (algorithm) => {
      const site = await deploy({ rules: { api: { algorithm, limit: 4, window: "1h" } } });
      const isolates = site.startIsolates(4);
      for (const { limiter } of isolates) {
        expect(await limiter.limit("api", "ann")).toMatchObject({ success: true });
      }
      const rejected = await isolates[0].limiter.limit("api", "ann");
      expect(rejected).toMatchObject({ success: false, reason: "limit" });
      await site.advance(rejected.retryAfter * SECOND);
      expect(await isolates[1].limiter.limit("api", "ann")).toMatchObject({ success: true });
    },
  );

  it("concurrent frees a slot when its reservation is settled", async () => {
    const site = await deploy({ rules: { jobs: { algorithm: "concurrent", limit: 1, hold_max: "1m" } } });
    const [london, paris] = site.startIsolates(2);
    const first = await london.limiter.reserve("jobs", "ann");
    expect([first.success, (await paris.limiter.reserve("jobs", "ann")).success]).toEqual([true, false]);
    await london.run(() => first.settle());
    expect(await paris.limiter.reserve("jobs", "ann")).toMatchObject({ success: true });
  });
});

type Limiter = DefaultWorker["limiter"];

describe("after a client has used 4 of 10", () => {
  async function start() {
    const site = await deploy({
      start: "2027-03-01T12:00Z",
      rules: {
        api: { limit: 10, window: "day", usage: true },
        burst: { match: { path: "/**" }, limit: 2, window: "1m" },
      },
    });
    const [london, paris] = site.startIsolates(2);
    await london.limiter.limit("api", "ann", { cost: 4 });
    return { site, london: london.limiter, paris: paris.limiter };
  }

  it.each<[string, number, (limiter: Limiter) => Promise<unknown>]>([
    ["limit", 5, (limiter) => limiter.limit("api", "ann")],
    ["limitAll", 4, (limiter) => limiter.limitAll({ api: { key: "ann", cost: 2 }, burst: "ann" })],
    ["peek", 6, (limiter) => limiter.peek("api", "ann")],
    ["reset", 10, (limiter) => limiter.reset("api", "ann")],
    ["refund", 9, (limiter) => limiter.refund("api", "ann", { cost: 3 })],
    ["topUp", 11, (limiter) => limiter.topUp("api", "ann", 5)],
    ["setCount", 2, (limiter) => limiter.setCount("api", "ann", 8)],
  ])("%s leaves a quota of %i", async (_, remaining, call) => {
    const { london, paris } = await start();
    await call(london);
    expect(await paris.peek("api", "ann")).toMatchObject({ remaining });
  });

  it("block bans it, and listBlocks shows the ban, until unban", async () => {
    const { site, london, paris } = await start();
    await london.block("api", "ann", "1h");
    expect(await paris.limit("api", "ann")).toMatchObject({ success: false, reason: "blocked" });
    expect(await paris.listBlocks()).toMatchObject({ blocks: [{ rule: "api" }] });
    await london.unban("api", "ann");
    await site.advance(MINUTE);
    expect(await paris.limit("api", "ann")).toMatchObject({ success: true, remaining: 5 });
    expect(await paris.listBlocks()).toMatchObject({ blocks: [] });
  });

  it("override changes its limit, and listOverrides shows that, until removeOverride", async () => {
    const { london, paris } = await start();
    await london.override("api", "ann", 7, "1h");
    expect(await paris.peek("api", "ann")).toMatchObject({ limit: 7, remaining: 3 });
    expect(await paris.listOverrides()).toMatchObject({ overrides: [{ rule: "api", limit: 7 }] });
    await london.removeOverride("api", "ann");
    expect(await paris.peek("api", "ann")).toMatchObject({ limit: 10, remaining: 6 });
    expect(await paris.listOverrides()).toMatchObject({ overrides: [] });
  });

  it("reserve holds quota, and settle charges the actual cost once", async () => {
    const { london, paris } = await start();
    const { receipt = "" } = await london.reserve("api", "ann", { cost: 5 });
    expect(await paris.reserve("api", "ann", { cost: 2 })).toMatchObject({ success: false });
    expect([await paris.settle(receipt, 2), await paris.settle(receipt, 2)]).toEqual([true, false]);
    expect(await london.peek("api", "ann")).toMatchObject({ remaining: 4 });
  });

  it("usage reports the final total once the day has ended", async () => {
    const { site, paris } = await start();
    await site.advance(3 * DAY);
    expect(await paris.usage("api", "ann", { at: "2027-03-01" })).toMatchObject({ allowed: 4, final: true });
  });
});

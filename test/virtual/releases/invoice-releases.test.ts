/** Invoices and credits beside the previous release, whose isolates record the usage that a purchase pays for. */
import { describe, expect, it } from "vitest";
import { PREVIOUS } from "../../previous-release.ts";
import { send, worker } from "../support/busy-customer.ts";
import { deploy, HOUR, MINUTE } from "../support/deployment.ts";

const [OLD, NEW] = [{ source: PREVIOUS }, { source: undefined }];
const [PLAN, BOUGHT] = [10_000, 5_000];
const BY_RESPONSE = { cost: { by: "response-header:x-cost", max: 5 } } as const;

describe.runIf(PREVIOUS).each([
  ["a top-up", false, {}, 1],
  ["credits", true, {}, 1],
  ["a top-up, with costs from the response", false, BY_RESPONSE, 3],
  ["credits, with costs from the response", true, BY_RESPONSE, 3],
])("a customer who spends %s", (_, carryOver, fields, cost) => {
  async function start(version: typeof OLD | typeof NEW) {
    const api = { match: false, limit: PLAN, window: "month", usage: true, ...fields } as const;
    const site = await deploy({ worker, rules: { api }, start: "2027-03-10T10:00Z", ...version });
    const { limiter } = site.startIsolate();
    await limiter.charge("api", "ann", PLAN);
    await limiter.topUp("api", "ann", BOUGHT, { carryOver });
    await site.advance(MINUTE);

    async function expectSpent(requests: number): Promise<void> {
      await site.advance(HOUR);
      const { limiter } = site.startIsolate();
      const prepaid = requests * cost;
      const figures = { allowed: PLAN + prepaid, refunded: 0, prepaid, overage: 0, billable: PLAN };
      expect(await limiter.usage("api", "ann")).toMatchObject(figures);
      expect(await limiter.peek("api", "ann")).toMatchObject({ remaining: BOUGHT - prepaid });
    }
    return { site, expectSpent };
  }

  it.each([
    ["this", NEW],
    ["the previous", OLD],
  ])("has the right invoice while the objects change their version under %s Worker", async (_, workers) => {
    const { site, expectSpent } = await start(workers);
    const isolate = site.startIsolate();
    for (const objects of [NEW, OLD, NEW, OLD, NEW]) {
      await site.redeployObjects(objects);
      await send(site, isolate, 45);
    }
    await expectSpent(5 * 45);
  });

  it("has the right invoice across an upgrade, a rollback and a second upgrade", async () => {
    const { site, expectSpent } = await start(OLD);
    for (const [round, version] of [NEW, OLD, NEW].entries()) {
      await send(site, site.startIsolate(), 40);
      await expectSpent(40 * (round + 1));
      await site.redeploy(version);
      await expectSpent(40 * (round + 1));
    }
  });
});

it.runIf(PREVIOUS)(
  "a kept trial, a rescheduled debt and a daily plan's overage survive a rollback",
  async () => {
    const limits = { trial: { limit: 50, window: "forever" }, daily: { limit: 10, window: "day" } } as const;
    const api = { match: false, limit: 100, window: "month", limits, usage: true } as const;
    const site = await deploy({ rules: { api }, start: "2027-03-10T10:00Z" });
    const { limiter } = site.startIsolate();
    await limiter.limit("api", "ann", { plan: "trial", cost: 50 });
    await limiter.setCount("api", "ann", 0, { plan: "paid" });
    await limiter.settle((await limiter.reserve("api", "bob", { plan: "daily" })).receipt as string, 130);
    await limiter.limit("api", "bob", { plan: "paid" });
    await limiter.charge("api", "eve", 150, { plan: "daily" });
    await limiter.limit("api", "eve", { plan: "paid" });
    await site.advance(HOUR);

    for (const version of [OLD, NEW]) {
      await site.redeploy(version);
      const { limiter } = site.startIsolate();
      expect(await limiter.limit("api", "ann", { plan: "trial" })).toMatchObject({ success: false });
      expect(await limiter.limit("api", "bob", { plan: "paid" })).toMatchObject({
        success: false,
        used: 130,
      });
      expect(await limiter.limit("api", "eve", { plan: "paid" })).toMatchObject({ success: false });
      expect(await limiter.usage("api", "eve")).toMatchObject({ allowed: 150, overage: 50, billable: 150 });
    }
  },
);

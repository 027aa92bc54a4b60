/** Users at 30 to 60 % of their limit must not burden the hubs and the isolates, or displace an abuser's claim. */
import { expect, it } from "vitest";
import { buildOrdinaryUsers, getAnnouncementRate } from "../../../loadtest/bench/large-site.ts";
import { type Application, createOnecount, PLAIN } from "../../../simulation/bill/limiters.ts";
import { measureBill } from "../../../simulation/bill/measure.ts";
import { buildBundle } from "../../../simulation/virtual-platform/bundle.ts";
import { cases } from "../../length.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";
import { deployRule } from "../support/single-rule.ts";

const onecount = createOnecount(await buildBundle());

it.each<[Omit<Application, "api">, number]>([
  [{ rule: { limit: 60, window: "1m" } }, 0.75],
  [{ rule: { limit: 100, window: "15m" } }, 1.1],
  [{ rule: { limit: 60, window: "1m" }, secondRule: { limit: 100, window: "1m" } }, 1.1],
])("the hubs serve 100,000 users of %j, at up to %d times the plain object's bill", async (rules, ratio) => {
  const workload = buildOrdinaryUsers(rules, 20);
  const bill = await measureBill(onecount, workload);
  expect(bill.allowed).toBe(bill.requests);
  expect(100_000 * getAnnouncementRate(workload, bill)).toBeLessThan(500);
  expect(bill.usdPerMillion / (await measureBill(PLAIN, workload)).usdPerMillion).toBeLessThan(ratio);
});

it.each([
  [100, "24h", cases(11)],
  [200, "6h", 1],
])(
  "only the abuser is claimed under %i per %s, and new isolates hold it to that",
  async (limit, window, batches) => {
    const { site, isolate: first } = await deployRule({ limit, window });
    let allowed = 0.8 * limit;
    await first.limiter.limit("api", "abuser", { cost: allowed });
    for (let batch = 0; batch < batches; batch++) {
      const { limiter } = site.startIsolate();
      for (let user = 0; user < 100; user++) {
        await limiter.limit("api", `${batch}-${user}`, { cost: ((30 + (user % 31)) * limit) / 100 });
      }
      await site.advance(2 * SECOND);
    }
    expect(site.logs("claim")).toHaveLength(1);
    for (let sent = 0; sent < 50; sent++) {
      // The hubs hibernate.
      await site.advance(MINUTE);
      if ((await site.startIsolate().limiter.limit("api", "abuser")).success) {
        allowed += 1;
      }
    }
    expect(allowed).toBe(limit);
  },
);

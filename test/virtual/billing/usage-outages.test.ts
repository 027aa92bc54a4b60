/** Each collector misses other usage. Together they have all of it, so every view must too. */
import { expect, it } from "vitest";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases, isPlainRun } from "../../length.ts";
import { listSeeds, pick } from "../models/plain-object/draw.ts";
import { DAY, HOUR } from "../support/deployment.ts";
import { deployUsage, JANUARY } from "../support/usage-views.ts";

it.each([
  ["days apart", 3 * DAY],
  ["in one hour", 0],
])("an outage of each collector, %s, loses nothing", async (_, pauseMs) => {
  const { site, send, expectTotals } = await deployUsage();
  await send("ann", 120);
  for (const collector of ["a", "b"] as const) {
    await send("ann", 100, collector);
    await site.advance(pauseMs);
  }
  await expectTotals();
});

it("an invoice is not final while the collectors cannot compare their records, and says since when", async () => {
  const { site, send, expectTotals } = await deployUsage({ start: "2027-01-31T22:05Z" });
  const heal = site.network.fail({ method: "usageSince" });
  for (const collector of ["a", "b"] as const) {
    await send("ann", 100, collector);
  }
  await site.advance(2 * HOUR);
  const { limiter, service } = site.startIsolate();
  expect(await limiter.usage("api", "ann", JANUARY)).toMatchObject({
    final: false,
    incomplete: expect.stringContaining("2027-01-31T22:00"),
  });
  expect((await service.usage({ rule: "api", ...JANUARY, by: "day" })).differs).toEqual([
    "2027-01-31T00:00:00Z",
  ]);
  heal();
  await expectTotals();
});

it.skipIf(isPlainRun)("the hours on which the collectors disagree need not fit into one reply", async () => {
  const { site, send, expectTotals } = await deployUsage({ constants: { USAGE_RESULT_ROWS_MAX: 5 } });
  site.network.fail({ method: "usageSince" });
  for (const collector of ["a", "b", "a", "b"] as const) {
    for (const key of ["ann", "bob", "cy"]) {
      await send(key, 10, collector);
    }
    await site.advance(HOUR);
  }
  await expectTotals(["month", "period", "day"]);
});

it.each(listSeeds(cases(10)))(
  "every view has the true totals after random outages (SEED=%i)",
  async (seed) => {
    const random = seededRandom(seed);
    const { site, send, expectTotals } = await deployUsage({ seed });
    for (let round = 0; round < 6; round += 1) {
      const heal = random() < 0.5 ? site.network.fail({ method: "usageSince" }) : undefined;
      for (let step = 0; step < 4; step += 1) {
        await send(
          pick(random, ["ann", "bob"]),
          pick(random, [1, 100, 100, 2_000]),
          pick(random, [undefined, "a", "b"]),
        );
        await site.advance(pick(random, [0, 0, HOUR]));
        if (random() < 0.2) {
          site.resetObjects("collector");
        }
      }
      await site.advance(pick(random, [0, HOUR, DAY]));
      heal?.();
      await site.advance(pick(random, [2 * HOUR, 3 * DAY]));
    }
    await expectTotals();
  },
);

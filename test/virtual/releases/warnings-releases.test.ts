/** An application may charge a card for each warning, so no upgrade, rollback or move sends one again. */
import { describe, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { cases } from "../../length.ts";
import { PREVIOUS } from "../../previous-release.ts";
import { runShop } from "../models/billing-laws/shop.ts";
import { listSeeds } from "../models/plain-object/draw.ts";
import { DAY, deploy, MINUTE } from "../support/deployment.ts";

const [OLD, NEW] = [{ source: PREVIOUS }, { source: undefined }];
const LIMITS = { prepaid: 0, pro: 2_000, trial: { limit: 1_000, window: "forever" } };
const API = {
  match: false,
  limit: 1_000,
  limits: LIMITS,
  window: "month",
  warn_at: 0.8,
  warn_remaining: [100, 10],
};

describe.runIf(PREVIOUS).each([
  ["this", NEW, OLD],
  ["the previous", OLD, NEW],
])("the warnings that %s release has sent", (_, first, second) => {
  it.each([
    ["a monthly plan", {}, MINUTE],
    ["a trial", { plan: "trial" }, 31 * DAY],
    ["a prepaid customer", { plan: "prepaid" }, 31 * DAY],
  ])("stay sent for %s, and the others follow", async (_, plan, pauseMs) => {
    const warnings: QuotaWarning[] = [];
    const env = { WARN_QUEUE: { send: async (warning: QuotaWarning) => void warnings.push(warning) } };
    const site = await deploy({ rules: { api: API as never }, env, start: "2027-03-10T10:00Z", ...first });
    const isPrepaid = "plan" in plan && plan.plan === "prepaid";
    const buy = () => site.startIsolate().limiter.topUp("api", "ann", 1_000, { carryOver: true, ...plan });
    async function spend(cost: number): Promise<number[]> {
      const { limiter } = site.startIsolate();
      await limiter.peek("api", "ann", plan);
      expect(await limiter.limit("api", "ann", { cost, ...plan })).toMatchObject({ success: true });
      await site.advance(MINUTE);
      return warnings
        .splice(0)
        .map(({ level }) => level)
        .sort((a, b) => a - b);
    }

    await (isPrepaid && buy());
    expect(await spend(950)).toEqual([0.8, 100]);

    // Each move reaches the other release.
    for (const [round, version] of [second, first, second, first, second].entries()) {
      const owners = round < 2 ? {} : { owners: 2 ** round };
      await site.redeploy({ ...version, rules: { api: { ...API, ...owners } as never } });
      await site.advance(pauseMs);
      expect(await spend(1)).toEqual([]);
    }
    expect(await spend(40)).toEqual([10]);

    await buy();
    await site.redeploy(first);
    expect(await spend(1_000)).toEqual([0.8, 10, 100]);
  });
});

it.runIf(PREVIOUS).each(listSeeds(cases(40)))(
  "automatic purchases do not loop across rollbacks and upgrades (SEED=%i)",
  async (seed) => {
    expect(await runShop(seed, PREVIOUS)).toEqual([]);
  },
);

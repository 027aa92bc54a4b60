/** A customer is told that the quota or the credits have run out when that is true, and only then. */
import { describe, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { DAY, deploy, MINUTE } from "../support/deployment.ts";

async function start(limit: number) {
  const warnings: string[] = [];
  const send = async (warning: QuotaWarning) =>
    void warnings.push(`${warning.level} at ${warning.used} of ${warning.limit}`);
  const site = await deploy({
    rules: { api: { match: false, limit, window: "month", warn_at: [0.8, 1] } },
    env: { WARN_QUEUE: { send } },
  });
  const { limiter } = site.startIsolate();

  /** Sends a request for each cost, and returns the new warnings. */
  async function spend(costs: readonly number[], pauseMs = MINUTE): Promise<string[]> {
    for (const cost of costs) {
      await limiter.limit("api", "ann", { cost });
      await site.advance(pauseMs);
    }
    return warnings.splice(0);
  }
  return { limiter, spend };
}

it.each([MINUTE, 12 * DAY])(
  "a prepaid customer is warned once for each purchase, with pauses of %i ms",
  async (pauseMs) => {
    const { limiter, spend } = await start(0);
    await limiter.topUp("api", "ann", 1_000, { carryOver: true });
    expect(await spend(Array(9).fill(100), pauseMs)).toEqual(["0.8 at 800 of 1000"]);

    await limiter.topUp("api", "ann", 400, { carryOver: true });
    expect(await spend(Array(8).fill(100), pauseMs)).toEqual(["0.8 at 400 of 500", "1 at 500 of 500"]);
  },
);

describe("a rejection", () => {
  it("of one large estimate does not announce the end of the quota", async () => {
    const { limiter, spend } = await start(1_000);
    await spend([10]);
    expect(await limiter.reserve("api", "ann", { cost: 995 })).toMatchObject({ success: false });
    expect(await spend([995])).toEqual([]);
    expect(await spend([990, 1])).toEqual(["0.8 at 1000 of 1000", "1 at 1000 of 1000"]);
  });

  it("announces it if less than a tenth is left", async () => {
    const { spend } = await start(1_000);
    expect(await spend([899, 1, 200])).toEqual(["0.8 at 899 of 1000"]);
    expect(await spend([1, 200])).toEqual(["1 at 901 of 1000"]);
  });

  it("announces it if the client's usual cost no longer fits", async () => {
    const { spend } = await start(1_000);
    expect(await spend([350, 350, 350])).toEqual(["1 at 700 of 1000"]);
  });

  it("does not announce it while the quota is only reserved", async () => {
    const { limiter, spend } = await start(1_000);
    await limiter.reserve("api", "ann", { cost: 990, hold: "1h" });
    expect(await spend([20])).toEqual([]);
  });
});

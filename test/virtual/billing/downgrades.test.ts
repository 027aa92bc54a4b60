/** A customer with credits moves to a smaller plan while an isolate still holds a lease of the larger one. */
import { expect, it } from "vitest";
import { SECOND } from "../support/deployment.ts";
import { deployRule } from "../support/single-rule.ts";

const CREDITS = 500;
/** The larger plan has to reach the owner between a grant and its release. Its time depends on the world. */
const DELAYS = Array.from({ length: 25 }, (_, index) => 4 * index);

/** Uses up the smaller plan's quota, sends `[POP, delay, options]` for each request, and returns the spent credits. */
async function spendCredits(...requests: ["london" | "chicago" | "tokyo", number, object][]) {
  const { site, isolate } = await deployRule({ window: "month", limit: 100, limits: { pro: 30_000 } });
  const pops = { london: isolate, chicago: site.startIsolate("ORD"), tokyo: site.startIsolate("NRT") };
  await pops.london.limiter.topUp("api", "ann", CREDITS, { carryOver: true });
  for (const { limiter } of [pops.chicago, pops.tokyo, ...Array(20).fill(pops.london)]) {
    await limiter.limit("api", "ann", { plan: "pro", cost: 10 });
  }
  await Promise.all(
    requests.map(async ([pop, delay, options]) => {
      await site.advance(delay);
      expect(await pops[pop].limiter.limit("api", "ann", options)).toMatchObject({ success: true });
    }),
  );
  await site.advance(30 * SECOND);
  const { credits = 0 } = await pops.london.limiter.peek("api", "ann");
  return CREDITS - credits;
}

it("overlapping requests pay once while the lease of the larger plan returns", async () => {
  for (const delay of DELAYS) {
    const spent = await spendCredits(
      ["chicago", 0, { cost: 1 }],
      ["tokyo", delay, { cost: 6 }],
      ["tokyo", delay + 1, { cost: 12 }],
    );
    expect(spent, `after ${delay} ms`).toBe(1 + 6 + 12);
  }
});

it("overlapping requests pay once while another POP still names the larger plan", async () => {
  for (const delay of DELAYS) {
    const spent = await spendCredits(
      ["tokyo", 0, { cost: 6 }],
      ["tokyo", 1, { cost: 12 }],
      ["london", delay, { plan: "pro", cost: 3000 }],
    );
    expect(spent, `after ${delay} ms`).toBe(6 + 12);
  }
});

/** Two live versions of a Worker keep a customer's account at different addresses. */
import { describe, expect, it } from "vitest";
import { send, worker } from "../support/busy-customer.ts";
import { deploy, HOUR } from "../support/deployment.ts";

const [FIRST, SECOND] = ["first-0123456789abcdef0123456789", "second-0123456789abcdef0123456789"];
const api = { match: false, limit: 10_000, window: "month", usage: true } as const;

describe.each([
  ["a new secret", { env: { KEY_SECRET: SECOND, KEY_SECRET_PREVIOUS: FIRST } }],
  ["an edit of owners", { rules: { api: { ...api, owners: 8 as const } } }],
])("beside %s", (_, change) => {
  async function start(requests: number) {
    const site = await deploy({ worker, rules: { api }, env: { KEY_SECRET: FIRST }, start: "2027-03-10" });
    const older = site.startIsolate("LHR");
    await send(site, older, requests);
    await site.redeployWorkers(change);
    return { site, older, newer: site.startIsolate("CDG") };
  }

  it("a charge that reaches both versions at once is billed once", async () => {
    const { site, older, newer } = await start(1);
    await newer.limiter.limit("api", "ann");
    for (const idempotencyKey of ["a", "b", "c", "d", "e"]) {
      await Promise.all(
        [older, newer].map(({ limiter }) => limiter.charge("api", "ann", 10, { idempotencyKey })),
      );
    }
    await site.advance(HOUR);
    expect(await newer.limiter.usage("api", "ann")).toMatchObject({ billable: 52 });
  });

  it("a job that reaches both versions is reserved once", async () => {
    const { site, older, newer } = await start(1);
    await newer.limiter.limit("api", "ann");
    for (const gapMs of [0, 10, 20, 30, 50, 100]) {
      for (const [index, [first, second]] of (
        [
          [older, newer],
          [newer, older],
        ] as const
      ).entries()) {
        const job = { cost: 10, idempotencyKey: `job-${gapMs}-${index}` };
        const early = first.limiter.reserve("api", "ann", job);
        await site.advance(gapMs);
        const results = await Promise.all([early, second.limiter.reserve("api", "ann", job)]);
        expect(
          results.filter(({ duplicate }) => duplicate),
          job.idempotencyKey,
        ).toHaveLength(1);
        await site.advance(2_000);
      }
    }
  });

  it("an exact quota includes what the older version has leased", async () => {
    const { site, older, newer } = await start(60);
    expect(await newer.limiter.limit("api", "ann", { cost: 9_940 })).toMatchObject({
      success: true,
      remaining: 0,
    });
    expect(await send(site, older, 120)).toBe(0);
  });
});

/** workerd allows one invocation 10,000 timers. */
import { expect, it } from "vitest";
import { isFull, isPlainRun } from "../../length.ts";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";

it("5,200 calls at once are decided by their owners", async () => {
  const site = await deploy({ rules: { mail: { limit: 1, window: "24h", owners: 4 } } });
  const sources = await site
    .startIsolate()
    .run(({ limiter }) =>
      Promise.all(
        Array.from({ length: 5_200 }, async (_, user) => (await limiter.limit("mail", `${user}`)).source),
      ),
    );
  expect(new Set(sources)).toEqual(new Set(["owner"]));
});

it.skipIf(isPlainRun).each(isFull ? (["cut", "fail"] as const) : (["cut"] as const))(
  "5,200 calls on a busy machine are decided in an outage (%s), and leave most timers to the application",
  async (fault) => {
    const site = await deploy({
      rules: { mail: { limit: 1, window: "24h" } },
      worker: ({ createLimiter, rules, sleep }) => ({ limiter: createLimiter({ rules }), sleep }),
    });
    site.network.callsPerInvocation = Number.POSITIVE_INFINITY;
    site.network[fault]({ to: "owner" });
    // The clock advances while code runs, so the calls have different deadlines.
    let clockReads = 0;
    const isolate = site.startIsolate("LHR", { clockOffsetMs: () => clockReads++ / 100 });
    const results = await isolate.run(({ limiter, sleep }) => {
      for (let timer = 0; timer < 7_000; timer += 1) {
        void sleep(MINUTE);
      }
      return Promise.all(Array.from({ length: 5_200 }, (_, user) => limiter.limit("mail", `${user}`)));
    });
    expect(results.filter(({ success }) => success)).toHaveLength(5_200);
  },
);

it.each([
  ["local", true],
  ["closed", false],
] as const)(
  "on_failure = %s decides if the runtime is so busy that each reply takes 25 s, and no timer fires",
  async (onFailure, success) => {
    const site = await deploy({ rules: { mail: { limit: 1, window: "24h", on_failure: onFailure } } });
    const callTimes: number[] = [];
    const getDelayMs = () => 25 * SECOND * callTimes.filter((time) => time < site.now).length;
    const isolate = site.startIsolate("LHR", { clockOffsetMs: getDelayMs });
    await isolate.limiter.peek("mail", "ann");
    await isolate.limiter.limit("mail", "bob");
    await site.advance(SECOND);
    site.network.inject({ to: "owner" }, () => {
      if (callTimes.length < 20) {
        callTimes.push(site.now);
      }
      return {};
    });
    const result = await isolate.run(async ({ limiter }) => ({
      ...(await limiter.limit("mail", "ann")),
      waitedMs: getDelayMs(),
    }));
    expect(result).toMatchObject({ success, source: "fallback", waitedMs: 25 * SECOND });
  },
);

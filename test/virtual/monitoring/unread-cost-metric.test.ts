/** The metrics count every request that was charged its reservation because its usage could not be read. */
import { expect, it } from "vitest";
import { deploy, MINUTE, type Scope } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

const callModel = (request?: Request): Response =>
  Response.json(request?.url.endsWith("/readable") ? { usage: { total_tokens: 0 } } : { text: "Hi" });

function worker({ createLimiter, load }: Scope) {
  const { readTokenUsage, trackTokenUsage } = load("llm");
  const rule = { limit: 100_000, window: "30d" } as const;
  const limiter = createLimiter({
    rules: { callback: rule, reserve: rule },
    plugins: [load("metrics").metrics, load("api").api],
  });
  const { fetch } = limiter.protect(callModel, "callback", {
    cost: () => 8_000,
    costAfter: async (_response, _request, { body }) => (await readTokenUsage(body))?.totalTokens,
  });
  return { limiter, fetch, trackTokenUsage };
}

it("counts each unread usage, and logs it once for a rule", async () => {
  const site = await deploy({ worker, env: { ADMIN_TOKEN } });
  const isolate = site.startIsolate();
  // A settlement without an argument keeps the reservation on purpose.
  await isolate.run(async ({ limiter }) => (await limiter.reserve("reserve", "ann")).settle());
  for (const path of ["/", "/", "/readable"]) {
    await (await isolate.fetch(path)).text();
  }
  for (let call = 0; call < 3; call += 1) {
    await isolate.run(async ({ limiter, trackTokenUsage }) => {
      const reservation = await limiter.reserve("reserve", "ann", { cost: 8_000 });
      const { response, usage } = await trackTokenUsage(callModel());
      await response.text();
      await reservation.settle((await usage)?.totalTokens);
    });
  }
  await site.advance(MINUTE);

  const metrics: string = (await callApi(isolate, "/metrics")).body;
  const samples = Array.from(metrics.matchAll(/^onecount_unread_costs_total\S* (\d+)/gm));
  expect(samples.reduce((sum, [, count]) => sum + Number(count), 0)).toBe(5);
  expect(site.lines.map(({ text }) => text).filter((text) => text.includes("unread-cost"))).toEqual([
    expect.stringMatching(/callback.*costAfter returned no cost/),
    expect.stringMatching(/reserve.*settle got undefined/),
  ]);
});

/** Requests with different plans share one counter and one queue. Each gets its slot under its own limit. */
import { expect, it } from "vitest";
import { drawBelow, seededRandom } from "../../../simulation/tools/random.ts";
import { cases } from "../../length.ts";
import { deploy, SECOND } from "../support/deployment.ts";
import type { Isolate } from "../support/isolate.ts";
import { SEED } from "../support/seed.ts";

const LIMITS = { small: 2, medium: 5, large: 12 } as const;
type Plan = keyof typeof LIMITS;
const WINDOW_MS = 2 * SECOND;

async function deployPlans(seed = SEED) {
  const served: { readonly plan: Plan; readonly arrivedAt: number; readonly servedAt: number }[] = [];
  const site = await deploy({
    seed,
    rules: {
      api: {
        match: { path: "/**" },
        limit: LIMITS.small,
        limits: { by: "header:x-plan", ...LIMITS },
        window: "2s",
        over: "wait",
        wait_max: "3s",
        on_failure: "closed",
      },
    },
    worker: ({ createLimiter, rules, now }) =>
      createLimiter({ rules }).protect(({ headers }) => {
        const arrivedAt = Number(headers.get("x-arrived-at"));
        served.push({ plan: headers.get("x-plan") as Plan, arrivedAt, servedAt: now() });
        return new Response("ok");
      }),
  });
  const send = async (isolate: Isolate<unknown>, plan: Plan): Promise<number> =>
    (await isolate.fetch("/", { headers: { "x-plan": plan, "x-arrived-at": `${site.now}` } })).status;
  return { site, served, send };
}

it("a queued request does not get its slot under the higher limit of a later request", async () => {
  const { site, served, send } = await deployPlans();
  const [first, second] = site.startIsolates(2);
  const start = site.now;
  await send(first, "small");
  await send(first, "small");
  const queued = send(first, "small");
  await site.advance(200);
  const later = send(second, "large");

  expect([await queued, await later]).toEqual([200, 200]);
  expect(served.findLast(({ plan }) => plan === "small")?.servedAt).toBeGreaterThanOrEqual(start + WINDOW_MS);
});

it.each(Array.from({ length: cases(30) }, (_, index) => 100 * SEED + index))(
  "every request is decided in time and within its own limit, although owners crash and replies are lost (world %i)",
  async (seed) => {
    const { site, served, send } = await deployPlans(seed);
    const random = seededRandom(seed);
    const isolates = site.startIsolates(4);
    const plans = Object.keys(LIMITS) as Plan[];
    const waits: Promise<number>[] = [];
    for (let sent = 0; sent < 60; sent += 1) {
      const [isolate, plan] = [isolates[drawBelow(random, 4)], plans[drawBelow(random, plans.length)]];
      const arrivedAt = site.now;
      waits.push(send(isolate as Isolate<unknown>, plan as Plan).then(() => site.now - arrivedAt));
      if (random() < 0.03) {
        site.resetObjects("owner");
      }
      if (random() < 0.05) {
        site.network.loseReplies({ to: "owner", times: 1 });
      }
      await site.advance(500 * random());
    }

    expect(Math.max(...(await Promise.all(waits)))).toBeLessThan(12 * SECOND);
    expect(served.some(({ arrivedAt, servedAt }) => servedAt - arrivedAt > SECOND)).toBe(true);
    // These were certainly counted before the request arrived, and still count when it is served.
    const excessive = served.filter(({ plan, arrivedAt, servedAt }) => {
      const counted = served.filter(
        (one) => one.servedAt < arrivedAt && one.arrivedAt > servedAt - WINDOW_MS,
      );
      return counted.length >= LIMITS[plan];
    });
    expect(excessive).toEqual([]);
  },
);

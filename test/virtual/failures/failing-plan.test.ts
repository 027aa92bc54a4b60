/** A pro customer is far below its quota, but above the free one. Then the lookup of its plan fails. */
import { describe, expect, it } from "vitest";
import { deploy, MINUTE } from "../support/deployment.ts";
import { getStatuses } from "../support/requests.ts";

async function start(limit = 20, credits = 0) {
  const site = await deploy({
    worker: ({ createLimiter, sleep }) => {
      const limiter = createLimiter({ rules: { api: { limit, limits: { pro: 50 }, window: "month" } } });
      const { fetch } = limiter.protect(() => new Response("ok"), "api", {
        key: () => "ann",
        async plan(_, { request: { url } }) {
          if (url.endsWith("throws")) {
            throw new Error("database");
          }
          if (url.endsWith("slow")) {
            await sleep(1_200);
          }
          return url.endsWith("free") ? undefined : "pro";
        },
        limit(_, { request: { url } }) {
          if (url.endsWith("no-number")) {
            throw new Error("database");
          }
          return url.endsWith("number") ? 60 : undefined;
        },
      });
      return { limiter, fetch };
    },
  });
  const first = site.startIsolate();
  const send = async (path: string, count: number, isolate = first): Promise<number> =>
    (await getStatuses([isolate], path, { count })).filter((status) => status === 200).length;
  if (credits) {
    await first.limiter.topUp("api", "ann", credits, { carryOver: true, plan: "pro" });
  }
  await send("/", 30);
  await site.advance(MINUTE);
  return { site, send, limiter: first.limiter };
}

describe.each(["/throws", "/slow"])("%s", (path) => {
  it.each([20, 0])("gets exactly the rest of its plan, with a base limit of %i", async (limit) => {
    const { site, send } = await start(limit);
    expect(await send(path, 5)).toBe(5);
    expect(await send(path, 20, site.startIsolate())).toBe(15);
  });

  it("spends no credits", async () => {
    const { send, limiter } = await start(20, 50);
    expect(await send(path, 10)).toBe(10);
    expect((await limiter.peek("api", "ann", { plan: "pro" })).credits).toBe(50);
  });
});

it("keeps its plan while the owner is unreachable too", async () => {
  const { site, send } = await start();
  site.network.cut({ to: "owner" });
  expect(await send("/throws", 5)).toBe(5);
});

it("keeps a downgrade that another isolate has seen", async () => {
  const { site, send } = await start();
  await send("/free", 1, site.startIsolate());
  expect(await send("/throws", 5)).toBe(0);
});

it("keeps its number if only the function `limit` fails", async () => {
  const { send } = await start();
  await send("/number", 25);
  expect(await send("/no-number", 10)).toBe(5);
});

/** `used` shows the whole usage, also where `remaining` stops at 0. */
import { expect, it } from "vitest";
import { deploy, MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const monthly = { match: false, limit: 1_000, limits: { pro: 10_000 }, window: "month" } as const;
const { at, advance } = deployForEachTest({
  rules: {
    api: monthly,
    team: monthly,
    sliding: { ...monthly, window: "30d", exact: true },
    burst: { match: false, limit: 600, window: "1m" },
  },
});
const [london, paris] = [at("LHR"), at("CDG")];

it.each(["api", "sliding"])("%s: every interface shows the usage after a downgrade", async (rule) => {
  const upgraded = await london.code("limit", rule, "ann", { plan: "pro", cost: 3_400 });
  expect(upgraded).toMatchObject({ limit: 10_000, remaining: 6_600, used: 3_400 });
  await advance(MINUTE);

  const quota = { limit: 1_000, remaining: 0, used: 3_400 };
  const expected = { ...quota, quotas: [quota] };
  expect(await paris.code("peek", rule, "ann", { plan: "free" })).toMatchObject(expected);
  expect(await paris.binding("peek", { rule, key: "ann", plan: "free" })).toMatchObject(expected);
  expect(await paris.client.peek({ rule, key: "ann", plan: "free" })).toMatchObject(expected);
  expect(await paris.code("limit", rule, "ann")).toMatchObject({ ...expected, success: false });
  expect(await paris.code("reserve", rule, "ann")).toMatchObject({ ...expected, success: false });
});

it("credits and top-ups raise the limit, and leave the usage as it is", async () => {
  await london.code("limit", "api", "ann", { cost: 900 });
  const toppedUp = await paris.client.topUp({ rule: "api", key: "ann", amount: 100 });
  expect(toppedUp).toMatchObject({ limit: 1_100, used: 900 });
  await paris.code("topUp", "api", "ann", 500, { carryOver: true, idempotencyKey: "payment-1" });

  const result = await london.code("limit", "api", "ann", { cost: 300 });
  expect(result).toMatchObject({ limit: 1_600, used: 1_200, remaining: 400, credits: 400 });
});

it("a ban leaves no remaining quota, but adds no usage", async () => {
  await london.code("limit", "api", "ann", { cost: 7 });
  expect(await paris.code("block", "api", "ann", "1h")).toMatchObject({ remaining: 0, used: 7 });
});

it("each quota of limitAll has its own usage, without the cost of a rejected call", async () => {
  const send = (cost: number) =>
    london.code("limitAll", { api: { key: "ann", cost: 10 }, team: { key: "acme", cost } });
  expect((await send(900)).quotas).toMatchObject([{ used: 10 }, { used: 900 }]);
  expect((await send(200)).quotas).toMatchObject([{ used: 10 }, { used: 900 }]);
});

it("a local estimate has no usage", async () => {
  const result = await london.code("limit", "burst", "ann");
  expect(result.source).toBe("local");
  expect(result).not.toHaveProperty("used");
});

it("a handler sees the usage with the cost that its request has reserved", async () => {
  const cost = { by: "response-header:x-tokens", hold: 100, max: 500 } as const;
  const site = await deploy({
    worker: ({ createLimiter, getLimitResult }) =>
      createLimiter({ rules: { tokens: { limit: 1_000, window: "month", cost } } }).protect((request) =>
        Response.json(getLimitResult(request), { headers: { "x-tokens": "30" } }),
      ),
  });
  const isolate = site.startIsolate();
  expect(await (await isolate.fetch("/")).json()).toMatchObject({ used: 100, remaining: 900 });
  await site.advance(MINUTE);
  expect(await (await isolate.fetch("/")).json()).toMatchObject({ used: 130, remaining: 870 });
});

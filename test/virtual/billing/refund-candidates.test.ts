/** Under a rule that counts by a header, a key such as `k1` stands for two counters. */
import { expect, it } from "vitest";
import { DAY, deploy } from "../support/deployment.ts";

const rules = {
  api: { match: { path: "/**" }, key: ["header:x-api-key"], limit: 6, window: "day" },
} as const;

it("a repeated refund reports the counter that the client has used since", async () => {
  const site = await deploy({ rules });
  const refund = (cost = 1) =>
    site.startIsolate().limiter.refund("api", "k1", { cost, idempotencyKey: "r1" });
  await refund();
  for (let sent = 0; sent < 2; sent++) {
    await site.startIsolate().fetch("/", { headers: { "x-api-key": "k1" } });
  }
  expect(await refund()).toMatchObject({ duplicate: true, remaining: 4 });
  await expect(refund(2)).rejects.toThrow(/idempotency/i);
});

it.each([undefined, "r1"])(
  "a refund lowers a count that was set before any request (%s)",
  async (idempotencyKey) => {
    const site = await deploy({ rules });
    const { limiter } = site.startIsolate();
    await limiter.setCount("api", "k1", 4);
    for (let sent = 0; sent < (idempotencyKey ? 2 : 1); sent++) {
      await limiter.refund("api", "k1", { cost: 3, idempotencyKey });
    }
    for (const key of ["k1", "header:x-api-key=k1"]) {
      expect(await limiter.limit("api", key)).toMatchObject({ remaining: 4 });
    }
  },
);

it.each([
  ["different counts", 5, 4, undefined],
  ["the same count", 4, 4, undefined],
  ["the same count above a set one", 2, 2, "today"],
  ["the same count as one that was set yesterday", 4, 4, "yesterday"],
])(
  "a refund lowers one of two counters that reservations have brought to %s",
  async (_, byKey, byHeader, setOn) => {
    const site = await deploy({ rules: { api: { ...rules.api, match: false, limit: 20 } } });
    const isolate = site.startIsolate();
    const request = isolate.createRequest("/", { headers: { "x-api-key": "k1" } });
    if (setOn !== undefined) {
      await isolate.limiter.setCount("api", "k1", 4);
    }
    if (setOn === "yesterday") {
      await site.advance(DAY);
    }
    await isolate.run(async ({ limiter }) => {
      await (await limiter.reserve("api", "k1", { cost: byKey })).settle();
      await (await limiter.reserve("api", request, { cost: byHeader })).settle();
    });

    const { limiter } = site.startIsolate();
    await limiter.refund("api", "k1", { cost: 3 });

    const results = [await limiter.limit("api", "k1"), await limiter.limit("api", request)];
    const used = results.reduce((sum, { remaining }) => sum + 19 - remaining, 0);
    expect(byKey + byHeader + (setOn === "today" ? 8 : 0) - used).toBe(3);
  },
);

/** The figures of an invoice, which an owner records. */
import { expect, it } from "vitest";
import { createLimiter } from "../../presets/library.ts";

const api = {
  match: false,
  limit: 100,
  limits: { prepaid: 0 },
  window: "month",
  usage: true,
  deadline: "10s",
} as const;

it("the requests that credits have paid for are on the invoice without the isolate's own records", async () => {
  const [limiter, id] = [createLimiter({ rules: { api } }), crypto.randomUUID()];
  await limiter.topUp("api", id, 100, { carryOver: true, plan: "prepaid" });
  for (const cost of [5, 7]) {
    await limiter.limit("api", id, { cost, plan: "prepaid" });
  }

  const reader = createLimiter({ rules: { api } });
  expect(await reader.usage("api", id)).toMatchObject({ allowed: 12, prepaid: 12, billable: 0 });
});

it("a refund after a reset gives its cost back once", async () => {
  const [limiter, id] = [createLimiter({ rules: { api } }), crypto.randomUUID()];
  await limiter.topUp("api", id, 300, { carryOver: true });
  await limiter.charge("api", id, 200);
  await limiter.reset("api", id);
  await limiter.charge("api", id, 50);

  expect(await limiter.refund("api", id, { cost: 50 })).toMatchObject({ used: 0, credits: 200 });
  expect(await limiter.usage("api", id)).toMatchObject({ refunded: 50, prepaid: 100, billable: 100 });
});

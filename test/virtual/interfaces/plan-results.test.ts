/** Calls that omit or misspell a client's plan. */
import { expect, it } from "vitest";
import { deployForEachTest } from "../support/front-ends.ts";

const { at, getSite } = deployForEachTest({
  worker({ createLimiter, load }) {
    const rules = { api: { window: "month", limit: 10, limits: { pro: 100 } } } as const;
    const limiter = createLimiter({ rules, plugins: [load("api").api] });
    const { fetch } = limiter.protect(() => new Response(), "api", {
      key: () => "ann",
      plan: (): string => "PRO",
    });
    return { limiter, fetch };
  },
});
const { binding, code, http, fetch } = at("LHR");
const listWarnings = () => getSite().logs("plan-mismatch");

it("a refund reports the client's plan, unless it names another", async () => {
  await code("limit", "api", "ann", { plan: "pro", cost: 20 });
  expect([
    await code("refund", "api", "ann", { cost: 5 }),
    await code("refund", "api", "ann", { cost: 5, idempotencyKey: "job" }),
    (await http("refund", { rule: "api", key: "ann", cost: 5 })).decision,
    await code("refund", "api", "ann", { plan: "free" }),
  ]).toMatchObject([
    { remaining: 85, limit: 100 },
    { remaining: 90, limit: 100 },
    { remaining: 95, limit: 100 },
    { remaining: 6, limit: 10 },
  ]);
});

it("a peek without a plan uses that of the latest request, and never that of a charge", async () => {
  const readLimits = async () => [
    (await code("peek", "api", "ann")).limit,
    (await binding("peek", { rule: "api", key: "ann" })).limit,
  ];
  await code("limit", "api", "ann", { plan: "pro", cost: 20 });
  await code("charge", "api", "ann", 1, { plan: "free" });
  expect(await readLimits()).toEqual([100, 100]);
  expect(await code("peek", "api", "ann", { plan: "free" })).toMatchObject({ success: false, limit: 10 });

  await code("limit", "api", "ann", { limit: 50 });
  expect(await readLimits()).toEqual([50, 50]);

  // Only `peek` inherits, so a request without a plan is a downgrade.
  expect(await code("limit", "api", "ann", { cost: 0 })).toMatchObject({ success: false, limit: 10 });
  expect(await code("limit", "api", "ann")).toMatchObject({ success: false, limit: 10 });
  await code("charge", "api", "ann", 1, { plan: "pro" });
  expect(await readLimits()).toEqual([10, 10]);
});

it("a peek does not use the plan of an earlier period", async () => {
  await code("limit", "api", "ann", { plan: "pro" });
  await getSite().advance(35 * 86_400_000);
  expect(await code("peek", "api", "ann")).toMatchObject({ limit: 10 });
});

it("a plan that differs from a listed one only in case is logged once", async () => {
  await fetch("/");
  expect(listWarnings()).toMatchObject([
    { rule: "api", problem: expect.stringContaining('"pro" only in case') },
  ]);
  expect(await code("limit", "api", "ann", { plan: "Pro" })).toMatchObject({ limit: 10 });
  expect(listWarnings()).toHaveLength(1);
});

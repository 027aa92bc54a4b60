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
const { code, http, fetch } = at("LHR");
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

it("a peek without the client's plan is logged once", async () => {
  await code("limit", "api", "ann", { plan: "pro" });
  await code("peek", "api", "bob");
  for (const options of [{ plan: "pro" }, { plan: "free" }, { limit: 5 }]) {
    await code("peek", "api", "ann", options);
  }
  expect(listWarnings()).toEqual([]);
  for (const _ of [1, 2]) {
    expect(await code("peek", "api", "ann")).toMatchObject({ limit: 10, remaining: 9 });
  }
  expect(listWarnings()).toMatchObject([{ rule: "api", problem: expect.stringContaining("no plan") }]);
});

it("a plan that differs from a listed one only in case is logged once", async () => {
  await fetch("/");
  expect(listWarnings()).toMatchObject([
    { rule: "api", problem: expect.stringContaining('"pro" only in case') },
  ]);
  expect(await code("limit", "api", "ann", { plan: "Pro" })).toMatchObject({ limit: 10 });
  expect(listWarnings()).toHaveLength(1);
});

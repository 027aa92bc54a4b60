/** Which window a call means if plans have their own. */
import { describe, expect, it } from "vitest";
import { DAY, deploy, HOUR, type Scope } from "../support/deployment.ts";
import { createFrontEnds, routeByPath } from "../support/front-ends.ts";

const ANN = ["api", "ann"] as const;

function worker({ createLimiter, rules }: Scope) {
  const limiter = createLimiter({ rules });
  const protect = (plan: () => string) =>
    limiter.protect(() => new Response("ok"), "api", { key: () => "ann", plan, limit: () => 5 });
  let calls = 0;
  const failAfterFirst = (): string => {
    if (calls++ > 0) {
      throw new Error("The database is down");
    }
    return "own";
  };
  const routes = {
    plan: protect(() => "own"),
    failing: protect(failAfterFirst),
  };
  return { limiter, fetch: routeByPath(routes) };
}

describe.each([
  ["a daily plan refills daily", "month", "day", [5, 5, 5]],
  ["a monthly plan does not refill daily", "day", "month", [5, 0, 0]],
] as const)("with a limit from code, %s", (_, window, planWindow, expected) => {
  it.each(["code", "binding", "middleware", "failing plan function"] as const)("%s", async (way) => {
    const api = {
      match: false,
      limit: 100,
      window,
      limits: { own: { limit: 3, window: planWindow } },
    } as const;
    const site = await deploy({ worker, rules: { api }, start: "2027-03-10T10:00Z" });
    const isolate = site.startIsolate();
    const { code, binding, fetch } = createFrontEnds(() => isolate as never);
    const terms = { plan: "own", limit: 5 };
    const request = {
      code: () => code("limit", ...ANN, terms),
      binding: () => binding("limit", { rule: "api", key: "ann", ...terms }),
      middleware: async () => ({ success: (await fetch("/plan")).ok }),
      "failing plan function": async () => ({ success: (await fetch("/failing")).ok }),
    }[way];

    const allowed = [];
    for (let day = 0; day < 3; day += 1) {
      const results = [];
      for (let sent = 0; sent < 6; sent += 1) {
        results.push(await request());
      }
      allowed.push(results.filter(({ success }) => success).length);
      await site.advance(DAY);
    }
    expect(allowed).toEqual(expected);
  });
});

it.each([
  ["another plan and an anchor", { plan: "pro", anchor: "2027-03-10T10:00Z" }, 0],
  ["another plan", { plan: "pro" }, 0],
  ["only an anchor", { anchor: "2027-03-10T10:00Z" }, 0],
  ["the trial's plan", { plan: "trial" }, 200],
  ["no plan", {}, 200],
])("setCount with %s renews a trial only if it means the trial", async (_, options, remaining) => {
  const limits = { trial: { limit: 200, window: "forever" }, pro: 1_000 } as const;
  const api = { match: false, limit: 1_000, limits, window: "month" } as const;
  const site = await deploy({ rules: { api }, start: "2027-03-10T10:00Z" });
  const { limiter } = site.startIsolate();
  await limiter.limit(...ANN, { plan: "trial", cost: 200 });
  await limiter.setCount(...ANN, 0, options);
  await site.advance(HOUR);

  expect(await limiter.peek(...ANN, { plan: "trial" })).toMatchObject({ remaining });
  expect(await limiter.peek(...ANN, { plan: "pro" })).toMatchObject({ remaining: 1_000 });
});

/** `toResponse` and `toHeaders` respond to a client as the middleware does. */
import { describe, expect, it } from "vitest";
import type { Limiter, RejectionReason } from "../../../presets/library.ts";
import { HEADER_STYLES } from "../../../shared/rules/variables/variables.ts";
import { SETUPS, setUpLimiter } from "../support/attempts.ts";
import { deploy, type Rules, SECOND } from "../support/deployment.ts";

const IP = "203.0.113.1";

interface Case {
  readonly reason: RejectionReason;
  readonly fields?: object;
  readonly prepare?: (limiter: Limiter) => Promise<unknown>;
  readonly cost?: number;
  readonly limit?: number;
  readonly isOutage?: boolean;
}

const useUp = (limiter: Limiter): Promise<unknown> => limiter.limit("api", IP, { cost: 3 });

const CASES: Readonly<Record<string, Case>> = {
  "a limit per minute": { reason: "limit", prepare: useUp },
  "a daily quota": { reason: "limit", fields: { window: "day" }, prepare: useUp },
  "too few credits": {
    reason: "limit",
    fields: { window: "day" },
    prepare: (limiter) => useUp(limiter).then(() => limiter.topUp("api", IP, 1, { carryOver: true })),
    cost: 2,
  },
  "an automatic ban": { reason: "blocked", fields: { block_for: "1h" }, prepare: useUp },
  "a manual ban": { reason: "blocked", prepare: (limiter) => limiter.block("api", IP, "5m") },
  "a permanent ban": { reason: "blocked", prepare: (limiter) => limiter.block("api", IP, "forever") },
  "a site-wide ban": { reason: "blocked", prepare: (limiter) => limiter.block("*", IP, "1d") },
  "a ban under a limit of 0": {
    reason: "denied",
    fields: { limit: 0 },
    prepare: (limiter) => limiter.block("api", IP, "1h"),
  },
  "the deny list": { reason: "denied", fields: { deny: [IP] } },
  "a missing key": { reason: "denied", fields: { key: ["header:x-api-key"], missing: "deny" } },
  "a limit of 0": { reason: "denied", fields: { limit: 0 } },
  "the deny list under a limit of 0": { reason: "denied", fields: { limit: 0, deny: [IP] } },
  "a limit of 0 from code": { reason: "denied", limit: 0 },
  "an override of 0": { reason: "denied", prepare: (limiter) => limiter.override("api", IP, 0, "1h") },
  "a cost above the limit": { reason: "too-large", cost: 4 },
  "an outage": { reason: "unavailable", fields: { on_failure: "closed" }, isOutage: true },
};

async function describeResponse(response: Response): Promise<object> {
  const { status, headers } = response;
  const { detail, ...body } = (await response.json()) as { detail: unknown };
  const wait = headers.get("Retry-After");
  return {
    status,
    hasWait: wait !== null,
    headers: ["X-Should-Retry", "Content-Type", "Cache-Control", "RateLimit-Policy"].map((name) =>
      headers.get(name),
    ),
    quota: headers.get("RateLimit")?.replace(wait === null ? /;t=\d+/ : `;t=${wait}`, ""),
    body: { ...body, detail: typeof detail },
  };
}

describe.each(SETUPS)("%s", (setup) => {
  it.each(Object.entries(CASES))("%s", async (_, { reason, fields, prepare, cost = 1, limit, isOutage }) => {
    const site = await deploy({
      rules: { api: { match: false, limit: 3, window: "1m", ...fields } } as Rules,
      worker: (scope) => ({ limiter: setUpLimiter(setup, scope) }),
    });
    const isolate = site.startIsolate();
    const { toResponse } = setup === "service" ? isolate.onecount.load("service") : isolate.onecount;
    await prepare?.(isolate.limiter);
    await site.advance(3 * SECOND);
    if (isOutage) {
      site.network.cut({ to: "owner" });
    }

    const expected = await isolate.run(({ limiter }, ctx) =>
      limiter
        .protect(() => new Response("ok"), "api", { cost: () => cost, limit: () => limit })
        .fetch(isolate.createRequest() as never, isolate.env as never, ctx),
    );
    const request = isolate.createRequest();
    const results = [
      await isolate.limiter.limit("api", request, { cost, limit }),
      (await isolate.limiter.attempt({ api: { key: request, cost, limit } }, () => 0, { failed: () => true }))
        .rejection,
      ...(isOutage ? [] : [await isolate.limiter.reserve("api", request, { cost, limit })]),
    ];

    const getWait = ({ headers }: Response): number => Number(headers.get("Retry-After"));
    const description = await describeResponse(expected);
    for (const result of results) {
      expect(result?.reason).toBe(reason);
      const response = toResponse(result as never);
      expect(await describeResponse(response)).toEqual(description);
      // The calls come a little later than the request.
      expect(Math.abs(getWait(expected) - getWait(response))).toBeLessThanOrEqual(2);
    }
  });
});

describe("toHeaders", () => {
  it.each(HEADER_STYLES)("has a middleware's headers in the style %s", async (style) => {
    const site = await deploy({
      rules: { api: { match: false, limit: 10, window: "month" } },
      start: "2027-02-10",
      worker: ({ createLimiter, rules }) => ({ limiter: createLimiter({ rules, headers: style }) }),
    });
    const isolate = site.startIsolate();
    const { limiter, onecount } = isolate;
    // This period is not as long as the calendar month.
    const anchor = "2020-01-15";
    const pick = (headers: HeadersInit) =>
      [...new Headers(headers)]
        .filter(([name]) => /ratelimit/.test(name))
        .map(([name, value]) => [name, value.replace(/\d{2}(?=$)/, "")]);

    for (const cost of [1, 6]) {
      const { headers } = await isolate.run((worker, ctx) =>
        worker.limiter
          .protect(() => new Response("ok"), "api", {
            key: () => `m${cost}`,
            cost: () => cost,
            anchor: () => anchor,
          })
          .fetch(isolate.createRequest() as never, isolate.env as never, ctx),
      );
      const results = [
        await limiter.limit("api", `a${cost}`, { cost, anchor }),
        await limiter.peek("api", `a${cost}`),
        await limiter.reserve("api", `b${cost}`, { cost, anchor }),
        await limiter.reserveAll({ api: { key: `c${cost}`, cost, anchor } }),
        await limiter.charge("api", `d${cost}`, cost, { anchor }),
      ];

      const isSent = style !== "none" && (style !== "near" || cost > 5);
      expect(pick(headers).length > 0).toBe(isSent);
      for (const result of results) {
        // A copy, such as the result of a Workflow step, works too.
        expect(pick(onecount.toHeaders(JSON.parse(JSON.stringify(result))))).toEqual(pick(headers));
      }
    }
  });

  it.each(["limit", "peek", "reserve"] as const)("describes a plan's window after %s", async (method) => {
    const limits = { free: { limit: 1, window: "day" }, trial: { limit: 1, window: "forever" } } as const;
    const site = await deploy({ rules: { api: { match: false, limit: 100, window: "month", limits } } });
    const { limiter, onecount } = site.startIsolate();
    const reject = async (plan: string) => {
      await limiter.limit("api", plan, { plan });
      return onecount.toHeaders(await limiter[method]("api", plan, { plan }));
    };

    const daily = await reject("free");
    expect(daily).toMatchObject({
      "RateLimit-Policy": '"api";q=1;w=86400',
      RateLimit: `"api";r=0;t=${daily["Retry-After"]}`,
    });
    expect(await reject("trial")).toEqual({ "RateLimit-Policy": '"api";q=1', RateLimit: '"api";r=0' });
  });

  it("describes the window of the call, and each of several rules", async () => {
    const rule = { match: false, limit: 1, window: "1m" } as const;
    const site = await deploy({ rules: { api: rule, team: { ...rule, limit: 5 } } });
    const { limiter, onecount } = site.startIsolate();
    const getPolicy = (result: never) => onecount.toHeaders(result)["RateLimit-Policy"];
    expect(getPolicy((await limiter.limit("api", "ann", { window: "10s" })) as never)).toBe('"api";q=1;w=10');
    expect(getPolicy((await limiter.limitAll({ api: "ann", team: "a" })) as never)).toBe(
      '"api";q=1;w=60, "team";q=5;w=60',
    );
  });
});

it("throws for anything but a rejection", async () => {
  const site = await deploy({ rules: { api: { match: false, limit: 3, window: "1m" } } });
  const { limiter, onecount } = site.startIsolate();
  const allowed = await limiter.limit("api", "ann");
  expect(() => onecount.toResponse(allowed)).toThrow(
    "toResponse: expected a rejected result, got an allowed one",
  );
  for (const value of [undefined, { rejection: allowed }]) {
    expect(() => onecount.toResponse(value as never)).toThrow("expected a rejected result");
    expect(() => onecount.toHeaders(value as never)).toThrow("toHeaders: expected a result");
  }
});

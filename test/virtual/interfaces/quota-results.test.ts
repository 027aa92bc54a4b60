/** What `createLimiter` reports for banned clients, reserved quota, abandoned tickets and costs from `costAfter`. */
import { describe, expect, it } from "vitest";
import type { MiddlewareOptions } from "../../../presets/library.ts";
import { decodeCommand } from "../../../shared/protocol/command-schema.ts";
import { DAY, deploy, type Rules, SECOND } from "../support/deployment.ts";

const DAY_SECONDS = 86_400;
const MONTHLY = { limit: 10, window: "month" } as const;

/** Starts a day before the end of a month. The middleware applies all rules to the key "ann". */
async function start(rules: Rules, options: MiddlewareOptions = {}, respond = () => new Response("ok")) {
  const site = await deploy({
    start: "2031-03-31",
    worker({ load }) {
      const limiter = load("core").createLimiter({ rules });
      return {
        limiter,
        fetch: limiter.protect(respond, Object.keys(rules), { key: () => "ann", ...options }).fetch,
      };
    },
  });
  const isolate = site.startIsolate();
  async function getRemaining(rule = "api"): Promise<number> {
    await site.advance(SECOND);
    return (await isolate.limiter.peek(rule, "ann")).remaining;
  }
  return { site, isolate, limiter: isolate.limiter, getRemaining };
}

it.each([
  [5, 60],
  [6, DAY_SECONDS],
])(
  "after using %i of a monthly 10, a client with a ban of 60 s may retry a cost of 5 in %i s",
  async (used, seconds) => {
    const { isolate, limiter } = await start({ api: MONTHLY }, { cost: () => 5 });
    await limiter.limit("api", "ann", { cost: used });
    await limiter.block("api", "ann", "60s");
    const delays = {
      limit: (await limiter.limit("api", "ann", { cost: 5 })).retryAfter,
      middleware: Number((await isolate.fetch()).headers.get("Retry-After")),
      reserve: (await limiter.reserve("api", "ann", { cost: 5 })).retryAfter,
      peek: (await limiter.peek("api", "ann", { cost: 5 })).retryAfter,
    };
    for (const [call, delay] of Object.entries(delays)) {
      expect(delay, call).toBeLessThanOrEqual(seconds);
      expect(delay, call).toBeGreaterThan(seconds - 5);
    }
  },
);

it("peek and limit agree while 10 of 10 are reserved, and after the reservation is canceled", async () => {
  const { isolate, limiter } = await start({ api: MONTHLY });
  const reservation = await limiter.reserve("api", "ann", { cost: 10 });
  const rejection = { success: false, reason: "limit", remaining: 0, retryAfter: 1 };
  expect(await limiter.peek("api", "ann")).toMatchObject(rejection);
  expect(await limiter.limit("api", "ann")).toMatchObject(rejection);
  await isolate.run(() => reservation.cancel());
  expect(await limiter.peek("api", "ann")).toMatchObject({ success: true, remaining: 10 });
});

it("a ticket that timed out last month does not reject a reservation", async () => {
  const { site, limiter } = await start({ api: MONTHLY });
  // The call that gives up the ticket is lost. The HTTP API and the service binding never make that call.
  site.network.inject({ method: "command" }, ({ args }) => {
    const command = decodeCommand(args[0] as Uint8Array);
    return command.ok && command.value.action.kind === "settle" ? { error: new Error("lost") } : undefined;
  });
  await limiter.setCount("api", "ann", 10);
  expect(await limiter.reserve("api", "ann", { cost: 10, wait: 50 })).toMatchObject({ success: false });
  site.resetObjects("owner");
  await site.advance(2 * DAY);
  expect(await limiter.reserve("api", "ann")).toMatchObject({ success: true, remaining: 9 });
});

describe.each([
  ["a synchronous", (cost: number) => cost],
  ["an asynchronous", async (cost: number) => cost],
])("%s costAfter", (_kind, wrap) => {
  const bucket = { algorithm: "token-bucket", limit: 1, window: "1h", burst: 1_000, threshold: 1 } as const;
  const count = { status: [200] };
  const counted = { limit: 1_000, window: "1h", threshold: 1, count } as const;

  it.each([
    ["a token bucket", 200, 10, 10, bucket],
    ["a token bucket", 200, 700, 700, bucket],
    ["a rule with count", 200, 10, 10, counted],
    ["a rule with count", 200, 700, 700, counted],
    ["a rule with count", 500, 700, 0, counted],
    ["a token bucket with count", 200, 10, 10, { ...bucket, count }],
    ["a token bucket with count", 500, 10, 0, { ...bucket, count }],
  ] as const)(
    "under %s, charges the status %i and the cost %i as %i",
    async (_title, status, cost, charged, rule) => {
      const options = { cost: () => 400, costAfter: () => wrap(cost) };
      const { isolate, getRemaining } = await start(
        { api: rule },
        options,
        () => new Response("ok", { status }),
      );
      const response = await isolate.fetch();
      expect([response.status, await response.text()]).toEqual([status, "ok"]);
      expect(await getRemaining()).toBe(1_000 - charged);
    },
  );

  it("is called only for the rules that count the response", async () => {
    const rules = { successes: counted, errors: { ...counted, count: { status: [500] } } };
    const statuses = [200, 404, 500];
    const calls: string[] = [];
    const respond = () => new Response("ok", { status: statuses.shift() as number });
    const options: MiddlewareOptions = {
      costAfter({ status }, _request, { rule }) {
        calls.push(`${rule} ${status}`);
        return wrap(status);
      },
    };
    const { isolate, getRemaining } = await start(rules, options, respond);
    while (statuses.length > 0) {
      await (await isolate.fetch()).text();
    }
    expect(calls).toEqual(["successes 200", "errors 500"]);
    expect([await getRemaining("successes"), await getRemaining("errors")]).toEqual([800, 500]);
  });

  it.each([10, 700])("charges a queued request the cost %i instead of its reservation", async (cost) => {
    const api = { ...bucket, over: "wait", wait_max: "20s" } as const;
    const { site, isolate, limiter, getRemaining } = await start(
      { api },
      { cost: () => 400, costAfter: () => wrap(cost) },
    );
    const reservation = await limiter.reserve("api", "ann", { cost: 1_000 });
    const response = isolate.fetch();
    await site.advance(3 * SECOND);
    await isolate.run(() => reservation.cancel());
    expect(await (await response).text()).toBe("ok");
    expect(await getRemaining()).toBe(1_000 - cost);
  });
});

it("a rejected reservation shows the end of an unused period, even if the owner's clock is ahead", async () => {
  const site = await deploy({ start: "2027-01-05T09:00Z", rules: { plan: { limit: 6, window: "month" } } });
  const { limiter } = site.startIsolate("LHR", { clockOffsetMs: -500 });
  await limiter.override("plan", "ann", 3, "2d");
  expect(await limiter.reserve("plan", "ann", { cost: 5 })).toMatchObject({
    success: false,
    reset: Date.UTC(2027, 1),
  });
});

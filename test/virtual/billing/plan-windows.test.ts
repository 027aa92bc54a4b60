/** Plans that have their own window, and the window "forever". */
import { describe, expect, it } from "vitest";
import { DAY, deploy, HOUR, MINUTE } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

const FREE = { plan: "free" };
const PRO = { plan: "pro" };
const MIXED = { limit: 3, window: "month", limits: { free: { limit: 3, window: "day" }, pro: 1_000 } };
/** The same plans, in a rule whose own window is the shorter one. */
const DAILY = { limit: 3, window: "day", limits: { free: 3, pro: { limit: 1_000, window: "month" } } };
const TRIAL = { limit: 0, window: "month", limits: { trial: { limit: 5, window: "forever" }, pro: 10 } };

const toRules = (api: object) => ({ api: { match: false, ...api } as never });

async function start(api: object, options = {}) {
  const site = await deploy({ rules: toRules(api), start: "2027-03-10T10:00Z", ...options });
  const { limiter } = site.startIsolate();
  const limit = (call = {}, cost = 1) => limiter.limit("api", "ann", { ...call, cost });
  const peek = (call = {}) => limiter.peek("api", "ann", call);
  const buy = (amount: number, call = {}) =>
    limiter.topUp("api", "ann", amount, { carryOver: true, ...call });
  async function drain(call = {}) {
    let allowed = 0;
    while ((await limit(call)).success) {
      allowed += 1;
    }
    return allowed;
  }
  return { site, limiter, limit, peek, buy, drain };
}

describe.each([
  ["a monthly rule with a daily plan", MIXED],
  ["a daily rule with a monthly plan", DAILY],
])("%s", (_, rule) => {
  it("resets each plan with its own window", async () => {
    const { site, limit, drain } = await start(rule);
    expect(await drain(FREE)).toBe(3);
    expect(await limit(FREE)).toMatchObject({ reset: Date.parse("2027-03-11"), limit: 3 });
    await site.advance(DAY);
    expect(await drain(FREE)).toBe(3);
    expect(await limit(PRO)).toMatchObject({ remaining: 993, reset: Date.parse("2027-04-01") });
  });

  it("renews no quota when the plan switches back and forth, or after a deploy", async () => {
    const { site, limit, peek, drain } = await start(rule);
    await limit(PRO, 300);
    await site.advance(10 * DAY);
    expect(await drain(FREE)).toBe(3);
    await site.advance(5 * DAY);
    await site.redeployObjects();
    for (let round = 0; round < 3; round += 1) {
      expect(await drain(FREE)).toBe(round === 0 ? 3 : 0);
      await limit(PRO);
    }
    expect((await peek(PRO)).remaining).toBe(1_000 - 300 - 6 - 3);
  });

  it("allows a downgraded customer at once, although the month is used up", async () => {
    const { site, limit, drain } = await start(rule);
    await limit(PRO, 1_000);
    await site.advance(DAY);
    expect((await limit(PRO)).success).toBe(false);
    expect(await drain(FREE)).toBe(3);
    expect((await limit(PRO)).success).toBe(false);
  });

  it("keeps one balance, and charges no plan for what credits have paid", async () => {
    const { site, limit, peek, buy } = await start(rule);
    await buy(50, { ...FREE, idempotencyKey: "payment-1" });
    await limit(FREE, 13);
    await site.advance(DAY);
    await limit(FREE, 8);
    expect(await limit(PRO)).toMatchObject({ credits: 35, remaining: 1_000 - 7 + 35 });
    expect((await buy(50, { ...PRO, idempotencyKey: "payment-1" })).duplicate).toBe(true);
    expect(await peek(FREE)).toMatchObject({ credits: 35, remaining: 35 });
  });

  it("refunds credits after a change of plan, and no quota besides", async () => {
    const { site, limiter, limit, peek, buy } = await start(rule);
    await buy(50, FREE);
    await limit(FREE, 3);
    await limit(FREE, 10);
    const chargedAt = site.now;
    await site.advance(DAY);
    await limit(PRO);
    await limiter.refund("api", "ann", { cost: 10, chargedAt });
    expect(await peek(PRO)).toMatchObject({ credits: 50, remaining: 1_000 - 4 + 50 });
  });

  it("keeps a month's top-up through a downgrade, until it would have ended", async () => {
    const { site, limiter, limit, peek } = await start(rule);
    await limiter.topUp("api", "ann", 100, PRO);
    await limit(PRO, 1_040);
    await site.advance(DAY);
    expect((await limit(FREE)).remaining).toBe(2 + 60);
    await site.advance(DAY);
    expect((await peek(PRO)).remaining).toBe(60);
    await site.advanceTo("2027-04-01T00:01Z");
    expect((await peek(FREE)).remaining).toBe(3);
  });

  it("frees no quota for refunded overage from another window", async () => {
    const { limiter, limit, peek, buy } = await start(rule);
    await limiter.charge("api", "ann", 1_040, PRO);
    await buy(100, FREE);
    await limit(FREE, 80);
    await limiter.refund("api", "ann", { cost: 60 });
    expect(await peek(PRO)).toMatchObject({ credits: 40, remaining: 40 });
  });

  it("frees no quota for the credits that a late settlement returns", async () => {
    const { site, limiter, limit, peek, buy } = await start(rule);
    await buy(100, FREE);
    const { receipt } = await limiter.reserve("api", "ann", { ...FREE, cost: 103, hold: "1m" });
    await site.advance(HOUR);
    await limit(PRO, 500);
    await limiter.settle(receipt as string, 3);
    expect(await peek(PRO)).toMatchObject({ credits: 100, used: 503 });
  });

  it.each([
    [200, 0],
    [0, 200],
  ])("lets a job keep the top-up that it has reserved (it costs %i)", async (cost, credits) => {
    const { limiter, limit, peek } = await start(rule);
    await limiter.topUp("api", "ann", 200, PRO);
    await limit(PRO, 1_000);
    const { receipt } = await limiter.reserve("api", "ann", { ...PRO, cost: 200 });
    await limit(FREE, 2_000);
    await limiter.settle(receipt as string, cost);
    expect(await peek(FREE)).toMatchObject({ remaining: credits });
  });

  it.each(["before", "after"])(
    "counts a job in its month if the plan becomes daily %s midnight",
    async (time) => {
      const { site, limiter, limit, peek, buy } = await start(rule, { start: "2027-03-10T23:50Z" });
      await buy(10, PRO);
      const { receipt } = await limiter.reserve("api", "ann", { ...PRO, cost: 900, hold: "1h" });
      await site.advance(time === "after" ? 20 * MINUTE : 0);
      await limit(FREE, 2_000);
      await site.advance(20 * MINUTE);
      await limiter.settle(receipt as string, 900);
      expect(await peek(PRO)).toMatchObject({ remaining: 110 });
    },
  );

  it("accepts a late settlement for a month, also after a request under the daily plan", async () => {
    const { site, limiter, limit, peek } = await start(rule);
    const { receipt } = await limiter.reserve("api", "ann", { ...PRO, cost: 900, hold: "1m" });
    await site.advance(2 * DAY);
    await limit(FREE);
    await limiter.settle(receipt as string, 9);
    expect(await peek(PRO)).toMatchObject({ used: 10 });
  });

  it("bills overage once", async () => {
    const { site, limiter, peek } = await start({ ...rule, usage: true });
    await limiter.charge("api", "ann", 10, FREE);
    await site.advance(DAY);
    expect((await peek(PRO)).remaining).toBe(997);
    const range = { from: "2027-03-01", to: "2027-04-01" };
    expect(await limiter.usage("api", "ann", range)).toMatchObject({ allowed: 10, overage: 7 });
  });

  it("moves all of its counts with a new secret", async () => {
    const env = { KEY_SECRET: "the first secret of this test" };
    const { site, limit, buy } = await start(rule, { env });
    await limit(PRO, 300);
    await buy(20, PRO);
    await site.advance(12 * DAY);
    await limit(FREE, 5);
    await site.redeploy({
      env: { KEY_SECRET: "the second secret of this test", KEY_SECRET_PREVIOUS: env.KEY_SECRET },
    });
    await site.advance(6 * DAY);
    const { limiter } = site.startIsolate();
    expect((await limiter.limit("api", "ann", FREE)).remaining).toBe(2 + 18);
    expect((await limiter.limit("api", "ann", PRO)).remaining).toBe(1_000 - 305 + 18);
  });

  it("counts what isolates have spent from leases", async () => {
    const { site, peek, limit } = await start(rule);
    const paris = site.startIsolate("CDG").limiter;
    let local = 0;
    for (let sent = 0; sent < 200; sent += 1) {
      local += (await paris.limit("api", "ann", PRO)).source === "local" ? 1 : 0;
      await site.advance(50);
      if (sent % 50 === 49) {
        expect((await limit(FREE)).success).toBe(false);
      }
    }
    await site.advance(3 * DAY);
    expect((await limit(FREE)).success).toBe(true);
    await paris.limit("api", "ann", PRO);
    expect(local).toBeGreaterThan(100);
    expect((await peek(PRO)).remaining).toBe(1_000 - 202);
  });
});

it("an override keeps the rule's own window, whatever the plan is", async () => {
  const { site, limiter, limit, drain } = await start(MIXED);
  await limit(FREE);
  await limiter.override("api", "ann", 10, "5d");
  expect(await drain(FREE)).toBe(9);
  await site.advance(DAY);
  const rejected = await limit(FREE);
  expect(rejected).toMatchObject({ success: false, limit: 10 });
  expect(rejected.retryAfter).toBeCloseTo((4 * DAY) / 1_000, -2);
  await site.advance(4 * DAY + MINUTE);
  expect(await drain(FREE)).toBe(3);
});

it("the headers of a call describe the window that has decided it", async () => {
  const { limiter, limit, peek } = await start(MIXED);
  const getPolicy = ({ headers }: { headers?: Record<string, string> }) => headers?.["RateLimit-Policy"];
  expect(getPolicy(await limit(FREE, 2))).toBe('"api";q=3;w=86400');
  expect(getPolicy(await peek(FREE))).toBe('"api";q=3;w=86400');
  await limiter.override("api", "ann", 4, "5d");
  for (const result of [await limit(FREE), await peek(FREE), await limiter.reserve("api", "ann", FREE)]) {
    expect(getPolicy(result)).toBe('"api";q=4;w=2678400');
  }
});

it("the billing day stays across a change of plan, and `usage` reports the month", async () => {
  const { site, limiter, limit } = await start({ ...MIXED, usage: true });
  await limit({ ...PRO, anchor: "2027-01-05T09:30" }, 20);
  await site.advance(2 * DAY);
  expect((await limit(FREE)).reset).toBe(Date.parse("2027-03-13T09:30Z"));
  await site.advance(HOUR);
  expect(await limiter.usage("api", "ann")).toMatchObject({
    allowed: 21,
    start: Date.parse("2027-03-05T09:30Z"),
  });
  expect((await limit(PRO)).reset).toBe(Date.parse("2027-04-05T09:30Z"));
});

it.each([MIXED, DAILY])("the first invoice has only the requests since the subscription", async (rule) => {
  const { site, limiter, limit } = await start({ ...rule, usage: true });
  await limit(FREE, 3);
  await site.advance(28 * MINUTE);
  const anchor = site.now;
  await limiter.setCount("api", "ann", 0, { ...PRO, anchor, idempotencyKey: "subscription-1" });
  expect(await limit({ ...PRO, anchor }, 2)).toMatchObject({ remaining: 998, reset: anchor + 31 * DAY });
  await site.advance(40 * DAY);
  const invoice = await limiter.usage("api", "ann", { anchor, from: anchor });
  expect(invoice).toMatchObject({ billable: 2, final: true });
});

it("a new billing day under a daily plan renews no monthly quota", async () => {
  const { site, limit, peek } = await start(MIXED);
  await limit({ ...PRO, anchor: "2027-01-05" }, 900);
  await site.advance(2 * DAY);
  await limit({ ...FREE, anchor: "2027-03-12" });
  expect((await peek({ ...PRO, anchor: "2027-03-12" })).remaining).toBe(99);
});

it("adding a daily plan resets nothing for the other plans", async () => {
  const { site, limit } = await start({ ...MIXED, limits: { free: 3, pro: 1_000 } });
  await limit(PRO, 300);
  await site.advance(DAY);
  await site.redeploy({ rules: toRules(MIXED) });
  expect((await site.startIsolate().limiter.limit("api", "ann", PRO)).remaining).toBe(699);
});

it("`peek` without a plan remembers the daily plan for the month", async () => {
  const { site, limit, peek } = await start({ ...MIXED, limit: 0 });
  await limit(FREE);
  await site.advance(2 * DAY);
  expect(await peek()).toMatchObject({ limit: 3, remaining: 3, reset: Date.parse("2027-03-13") });
});

it("reservations and the HTTP API count in the plan's window", async () => {
  const { site, limiter } = await start(MIXED, { env: { ADMIN_TOKEN } });
  const { receipt = "" } = await limiter.reserveAll({ api: { key: "ann", ...FREE, cost: 3 } });
  await limiter.settle(receipt, { api: 2 });
  const isolate = site.startIsolate("CDG");
  const send = async () =>
    (await callApi(isolate, "/v1/limit", { rule: "api", key: "ann", ...FREE })).body.decision;
  expect(await send()).toMatchObject({ remaining: 0, reset: Date.parse("2027-03-11") });
  await site.advance(DAY);
  expect(await send()).toMatchObject({ remaining: 2 });
});

it("a call cannot pass a window to such a rule", async () => {
  const { limit } = await start(MIXED);
  await expect(limit({ ...FREE, window: "week" })).rejects.toThrow(
    'window: expected no value, because the plans of the rule "api" have their own windows',
  );
});

describe('the window "forever"', () => {
  it("never refills, and a higher limit, a top-up or credits add to it", async () => {
    const { site, drain } = await start({ limit: 5, window: "forever" });
    expect(await drain()).toBe(5);
    await site.advance(4_000 * DAY);
    const { limiter } = site.startIsolate("CDG");
    expect(await limiter.limit("api", "ann")).toMatchObject({
      success: false,
      reason: "limit",
      retryAfter: 0,
    });
    expect((await limiter.limit("api", "ann", { limit: 8 })).remaining).toBe(2);
    expect((await limiter.topUp("api", "ann", 4, { limit: 8 })).remaining).toBe(6);
    expect((await limiter.topUp("api", "ann", 3, { limit: 8, carryOver: true })).remaining).toBe(9);
    await limiter.reset("api", "ann");
    expect((await limiter.peek("api", "ann", { limit: 8 })).remaining).toBe(15);
  });

  it("loses nothing with an evicted isolate", async () => {
    const { site, limit } = await start({ limit: 10_000, window: "forever" });
    for (let sent = 0; sent < 100; sent += 1) {
      await limit();
    }
    site.evictIsolates();
    await site.advance(DAY);
    expect((await site.startIsolate().limiter.peek("api", "ann")).remaining).toBe(9_900);
  });

  it("leaves no storage behind after a reset", async () => {
    const { site, limiter, limit } = await start({ limit: 5, window: "forever" });
    await limit();
    await limiter.reset("api", "ann");
    await site.advance(2_000 * DAY);
    expect(site.objects("owner").flatMap(({ storage }) => [...storage.kv.list()])).toEqual([]);
  });

  it("follows a customer who returns years after a new secret", async () => {
    const env = { KEY_SECRET: "the first secret of this test" };
    const { site, drain } = await start({ limit: 5, window: "forever" }, { env });
    await drain();
    await site.redeploy({
      env: { KEY_SECRET: "the second secret of this test", KEY_SECRET_PREVIOUS: env.KEY_SECRET },
    });
    await site.startIsolate().limiter.limit("api", "bob");
    await site.advance(3_000 * DAY);
    expect((await site.startIsolate().limiter.limit("api", "ann")).success).toBe(false);
  });

  it("reports usage by the month", async () => {
    const { site, limiter, limit } = await start({ limit: 50, window: "forever", usage: true });
    await limit({}, 5);
    await site.advance(30 * DAY);
    await limit({}, 7);
    await site.advance(HOUR);
    expect(await limiter.usage("api", "ann")).toMatchObject({ allowed: 7, start: Date.parse("2027-04-01") });
  });

  it("as a plan's window, gives one trial, however long the customer has paid in between", async () => {
    const { site, drain } = await start(TRIAL);
    expect(await drain({ plan: "trial" })).toBe(5);
    await site.advance(60 * DAY);
    expect(await drain(PRO)).toBe(10);
    await site.advance(1_500 * DAY);
    expect(await drain({ plan: "trial" })).toBe(0);
  });

  it("leaves no debt in every month of the next plan", async () => {
    const { site, limiter, drain } = await start(TRIAL);
    const { receipt = "" } = await limiter.reserve("api", "ann", { plan: "trial" });
    await limiter.settle(receipt, 8);
    expect(await drain(PRO)).toBe(2);
    await site.advance(30 * DAY);
    expect(await drain(PRO)).toBe(10);
  });
});

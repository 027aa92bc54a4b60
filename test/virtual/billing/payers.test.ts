/** Each unit is paid for once, and a refund or a settlement returns only what has paid for it. */
import { describe, expect, it } from "vitest";
import { send, worker } from "../support/busy-customer.ts";
import { DAY, deploy, HOUR, MINUTE } from "../support/deployment.ts";

const ANN = ["api", "ann"] as const;
const LIMITS = { prepaid: 0, pro: 1_000, daily: { limit: 10, window: "day" } };
const [PREPAID, PRO, DAILY] = [{ plan: "prepaid" }, { plan: "pro" }, { plan: "daily" }];

async function start(fields: object = {}, date = "2027-03-10T10:00Z") {
  const api = { match: false, limit: 100, window: "month", usage: true, ...fields } as const;
  const site = await deploy({ worker, rules: { api }, start: date });
  const { limiter } = site.startIsolate();
  const reserve = async (options: object) => (await limiter.reserve(...ANN, options)).receipt as string;
  return {
    site,
    limiter,
    reserve,
    buy: (amount: number, options = {}) => limiter.topUp(...ANN, amount, { carryOver: true, ...options }),
    use: (cost: number, options = {}) => limiter.limit(...ANN, { cost, ...options }),
    peek: (options = {}) => limiter.peek(...ANN, options),
    runJob: async (cost: number, options = {}) => limiter.settle(await reserve(options), cost),
    async getInvoice() {
      await site.advance(HOUR);
      return limiter.usage(...ANN, { at: date });
    },
  };
}

describe("a refund after a reset", () => {
  it.each([
    ["the counter first", 50, false, { used: 0, credits: 200 }],
    ["the earlier credits next", 80, false, { used: 0, credits: 230 }],
    ["the earlier credits first if the charge is from then", 50, true, { used: 50, credits: 250 }],
  ])("undoes %s", async (_, cost, isEarlier, expected) => {
    const { site, limiter, buy, use } = await start();
    await buy(300);
    await use(200);
    const chargedAt = isEarlier ? site.now : undefined;
    await site.advance(MINUTE);
    await limiter.reset(...ANN);
    await use(50);
    expect(await limiter.refund(...ANN, { cost, chargedAt })).toMatchObject(expected);
  });

  it("cancels earlier overage only with what the counter leaves", async () => {
    const { limiter, use, getInvoice } = await start();
    await limiter.charge(...ANN, 200);
    await limiter.reset(...ANN);
    await use(50);
    expect(await limiter.refund(...ANN, { cost: 80 })).toMatchObject({ used: 0 });
    expect(await getInvoice()).toMatchObject({ refunded: 80, overage: 70 });
  });
});

it.each([
  ["before a charge above the balance", 400, 0],
  ["for a negative balance", 100, 900],
])("credits that were bought %s keep their expiry time in a refund", async (_, before, after) => {
  const { site, limiter, buy, peek } = await start({ limit: 0 });
  const expiresAt = site.now + 5 * DAY;
  await buy(before, { expiresAt });
  await limiter.charge(...ANN, 1_000);
  if (after > 0) {
    await buy(after, { expiresAt });
  }
  expect(await limiter.refund(...ANN, { cost: 1_000 })).toMatchObject({ credits: before + after });
  await site.advance(10 * DAY);
  expect((await peek()).credits ?? 0).toBe(0);
});

describe.each([
  ["credits", { carryOver: true }],
  ["a top-up", { carryOver: false }],
])("a late settlement beside %s", (_, purchase) => {
  it("bills two jobs with their cost", async () => {
    const { site, limiter, buy, use, reserve, getInvoice } = await start({ limit: 1_000 });
    await buy(1_000, purchase);
    await use(500);
    const receipts = [await reserve({ cost: 500 }), await reserve({ cost: 500 })];
    await site.advance(3 * MINUTE);
    for (const receipt of receipts) {
      await limiter.settle(receipt, 10);
    }
    expect(await getInvoice()).toMatchObject({ allowed: 520, prepaid: 0, billable: 520 });
  });

  it("bills no unit that a refund has returned", async () => {
    const { site, limiter, buy, use, reserve, getInvoice } = await start({ limit: 1_000 });
    await buy(1_000, purchase);
    await use(1_000);
    const receipt = await reserve({ cost: 500 });
    await site.advance(3 * MINUTE);
    await limiter.refund(...ANN, { cost: 600 });
    await limiter.settle(receipt, 10);
    expect(await getInvoice()).toMatchObject({ allowed: 1_010, refunded: 600, prepaid: 0, billable: 410 });
  });
});

it("a late cancellation returns no credits that a lower plan has spent", async () => {
  const { site, limiter, buy, use, reserve, peek } = await start({ limits: LIMITS });
  const receipt = await reserve({ cost: 300, ...PRO });
  await site.advance(10 * MINUTE);
  await buy(500, PREPAID);
  await use(300, PREPAID);
  await limiter.settle(receipt, 0);
  expect(await peek(PREPAID)).toMatchObject({ credits: 200 });
});

describe("a debt is paid once", () => {
  it("after a change to a daily plan", async () => {
    const { site, runJob, use, peek } = await start({ limits: LIMITS });
    await runJob(1_008, PRO);
    const days = [];
    for (let day = 0; day < 3; day += 1) {
      await site.advance(DAY);
      const { remaining } = await peek(DAILY);
      days.push((await use(remaining, DAILY)).success && remaining);
    }
    expect(days).toEqual([2, 10, 10]);
  });

  it.each([
    ["a daily plan", DAILY],
    ["a monthly plan", {}],
  ])("by an upgrade from %s", async (_, plan) => {
    const { site, runJob, use, peek } = await start({ limits: LIMITS }, "2027-03-29T10:00Z");
    await runJob(300, plan);
    expect(await use(40, PRO)).toMatchObject({ remaining: 660 });
    await site.advanceTo("2027-04-02");
    expect(await peek(PRO)).toMatchObject({ remaining: 1_000 });
  });

  it.each([
    ["a small plan", DAILY],
    ["a limit of 0", PREPAID],
  ])("and in full after a detour through %s", async (_, plan) => {
    const { limiter, runJob, peek } = await start({ limits: LIMITS });
    await runJob(4_000, PRO);
    await limiter.charge(...ANN, 1, plan);
    expect(await peek(PRO)).toMatchObject({ used: plan === DAILY ? 4_000 : 4_001 });
  });
});

describe("overage", () => {
  it.each([
    ["on the same day", 0, 0, 799],
    ["on the next day", DAY, 190, 989],
  ])("of a daily plan after an upgrade %s", async (_, pauseMs, overage, remaining) => {
    const { site, limiter, use, getInvoice } = await start({ limits: LIMITS });
    await limiter.charge(...ANN, 200, DAILY);
    await site.advance(pauseMs);
    expect(await use(1, PRO)).toMatchObject({ remaining });
    expect(await getInvoice()).toMatchObject({ overage });
  });

  it.each([
    [100, true],
    [-5_000, false],
  ])(
    "of a charge that ends %i above the limit includes the usage of open leases",
    async (excess, surveys) => {
      const { site, limiter, getInvoice } = await start({ limit: 10_000 });
      await send(site, site.startIsolate(), 60);
      const before = site.network.calls({ from: "owner", to: "hub" }).length;
      await limiter.charge(...ANN, 10_000 - 60 + excess);
      expect(site.network.calls({ from: "owner", to: "hub" }).length > before).toBe(surveys);
      expect(await getInvoice()).toMatchObject({ allowed: 10_000 + excess, overage: Math.max(0, excess) });
    },
  );
});

it.each([
  ["in the same period", 5 * MINUTE],
  ["in the next period", 20 * MINUTE],
])("credits that have stood in for reserved quota return if it is cancelled %s", async (_, ms) => {
  const { site, limiter, reserve, buy, use, peek } = await start({}, "2027-03-31T23:50Z");
  await buy(200);
  const receipt = await reserve({ cost: 80, hold: "1h" });
  await use(130);
  await site.advance(ms);

  await limiter.settle(receipt, 0);
  expect(await peek()).toMatchObject({ credits: 170 });
});

it("a reset frees the quota that a lost lease has blocked", async () => {
  const { site, limiter, peek } = await start({ limit: 10_000 });
  const isolate = site.startIsolate("CDG");
  await send(site, isolate, 30);
  isolate.evict();
  await site.advance(DAY);

  await limiter.reset(...ANN);
  expect(await peek()).toMatchObject({ used: 0, remaining: 10_000 });
});

it("a refund that names an earlier limit from code leaves the current one in force", async () => {
  const { limiter, getInvoice } = await start();
  await limiter.charge(...ANN, 200, { limit: 150 });
  await limiter.refund(...ANN, { cost: 10, limit: 500 });
  expect(await getInvoice()).toMatchObject({ refunded: 10, overage: 40 });
});

it("a suspension leaves a daily plan its window and its top-up", async () => {
  const { limiter, use, peek } = await start({ limits: LIMITS });
  await limiter.topUp(...ANN, 5, DAILY);
  await use(12, DAILY);
  await limiter.override(...ANN, 0, "1h");
  expect(await use(1, DAILY)).toMatchObject({ success: false });

  await limiter.removeOverride(...ANN);
  expect(await peek(DAILY)).toMatchObject({ limit: 15, used: 12 });
  expect((await peek(DAILY)).credits).toBeUndefined();
});

describe("an edit of the rule", () => {
  const api = { match: false, limit: 100, window: "month", usage: true } as const;
  async function edit(site: Awaited<ReturnType<typeof start>>["site"], fields: object) {
    await site.redeploy({ rules: { api: { ...api, ...fields } } });
    return site.startIsolate().limiter;
  }

  it("takes no credits for a top-up that a reservation holds", async () => {
    const { site, limiter, buy, reserve } = await start();
    await buy(300);
    await limiter.topUp(...ANN, 50);
    await reserve({ cost: 120, hold: "1h" });

    const edited = await edit(site, { window: "week" });
    expect(await edited.peek(...ANN)).toMatchObject({ credits: 330 });
  });

  it("does not extend a top-up through the next period", async () => {
    const { site, limiter } = await start({}, "2027-03-31T10:00Z");
    await limiter.topUp(...ANN, 50);
    const edited = await edit(site, { time_zone: "Asia/Tokyo" });
    await edited.limit(...ANN);

    await site.advanceTo("2027-03-31T20:00Z");
    expect(await edited.limit(...ANN)).toMatchObject({ limit: 150 });
    await site.advanceTo("2027-04-02");
    expect(await edited.peek(...ANN)).toMatchObject({ limit: 100, used: 1 });
  });

  it("leaves overage within reach of a refund for 90 days", async () => {
    const { site, limiter } = await start({ window: "day" });
    await limiter.charge(...ANN, 130);
    const chargedAt = site.now;
    await (await edit(site, { window: "week" })).limit("api", "bob");

    await site.advance(60 * DAY);
    const later = site.startIsolate("ORD").limiter;
    await later.limit("api", "bob");
    await later.refund(...ANN, { cost: 30, chargedAt });
    await site.advance(HOUR);
    expect(await later.usage(...ANN)).toMatchObject({ refunded: 30, overage: -30 });
  });

  it.each([
    ["under a limit of 0", PREPAID],
    ["under the plan that has bought it", {}],
  ])("turns a top-up into credits %s", async (_, plan) => {
    const { site, limiter } = await start({ limits: { prepaid: 0 } });
    await limiter.topUp(...ANN, 50);
    await limiter.charge(...ANN, 1, plan);

    const edited = await edit(site, { window: "week", limits: { prepaid: 0 } });
    expect(await edited.peek(...ANN)).toMatchObject({ credits: 50 });
  });

  it("turns no spent top-up into credits, although the limit has risen since", async () => {
    const { site, limiter, use } = await start();
    await limiter.override(...ANN, 10, "1h");
    await limiter.topUp(...ANN, 50);
    await use(40);
    await site.advance(2 * HOUR);

    const edited = await edit(site, { window: "week" });
    expect(await edited.peek(...ANN)).toMatchObject({ credits: 20 });
  });

  it("that adds a daily plan gives it today's whole quota", async () => {
    const { site, use } = await start();
    await use(50);
    await site.advance(3 * DAY);
    await use(1);

    const edited = await edit(site, { limits: LIMITS });
    expect(await edited.limit(...ANN, DAILY)).toMatchObject({ success: true });
  });
});

describe("under a sliding window", () => {
  const SLIDING = { window: "7d", algorithm: "sliding-window", limits: { prepaid: 0 } };

  it("a refund undoes the overage of a charge whose time the caller has taken before the call", async () => {
    const { site, limiter } = await start(SLIDING);
    const chargedAt = site.now;
    await limiter.charge(...ANN, 130);
    await limiter.refund(...ANN, { cost: 130, chargedAt });
    await site.advance(HOUR);
    expect(await limiter.usage(...ANN)).toMatchObject({ refunded: 130, overage: 0, billable: 0 });
  });

  it("a refund reaches an expired reservation that is newer than its charge", async () => {
    const { site, limiter, use, reserve } = await start(SLIDING);
    await use(85);
    await reserve({ cost: 10, hold: "30s" });
    await site.advance(MINUTE);
    expect(await limiter.refund(...ANN, { cost: 130 })).toMatchObject({ used: 0 });
  });

  it("a settlement during a suspension counts for one window", async () => {
    const { site, limiter, reserve, peek } = await start(SLIDING);
    const receipt = await reserve({ cost: 10 });
    await limiter.override(...ANN, 0, "1h");
    await limiter.settle(receipt, 70);
    await site.advance(8 * DAY);
    expect(await peek()).toMatchObject({ remaining: 100 });
  });
});
describe("a refund under plans with their own windows", () => {
  it("takes no usage of another day than its charge", async () => {
    const { site, limiter, use, peek } = await start({ limits: LIMITS });
    await use(10, DAILY);
    await site.advance(DAY);
    await use(1, DAILY);

    await limiter.refund(...ANN, { cost: 5, chargedAt: site.now });
    expect(await peek(PRO)).toMatchObject({ used: 10 });
  });

  it("cancels overage before it returns credits, also for a charge of an earlier month", async () => {
    const trial = { plan: "trial" };
    const { site, limiter, buy, use } = await start({ limits: { trial: { limit: 60, window: "forever" } } });
    await use(10);
    const chargedAt = site.now;
    await buy(50);
    await site.advance(40 * DAY);
    await limiter.charge(...ANN, 101, trial);

    expect(await limiter.refund(...ANN, { cost: 1, chargedAt })).toMatchObject({ credits: 0 });
  });
});

it("the quota that a late settlement frees pays a debt", async () => {
  const { site, limiter, reserve, runJob, peek } = await start();
  const receipt = await reserve({ cost: 60, hold: "30s" });
  await runJob(100);
  await site.advance(MINUTE);
  await limiter.settle(receipt, 0);

  await site.advance(31 * DAY);
  expect(await peek()).toMatchObject({ used: 0 });
});

it("a settlement during a suspension is no debt if the plan has quota for it", async () => {
  const { site, limiter, reserve, peek } = await start();
  const receipt = await reserve({ cost: 10 });
  await limiter.override(...ANN, 0, "25d");
  await limiter.settle(receipt, 70);

  await site.advance(26 * DAY);
  expect(await peek()).toMatchObject({ used: 0 });
});

it("a set count under a limit of 0 takes no top-up", async () => {
  const { limiter, use } = await start({ limits: LIMITS });
  await limiter.topUp(...ANN, 200);
  await limiter.setCount(...ANN, 1_100, PREPAID);
  expect(await use(1, PRO)).toMatchObject({ remaining: 199 });
});

it("the plan pays overage at the end of an override, before a refund can undo it", async () => {
  const { site, limiter, getInvoice } = await start();
  await limiter.override(...ANN, 10, "1h");
  await limiter.topUp(...ANN, 50);
  await limiter.charge(...ANN, 70);
  await site.advance(2 * HOUR);

  await limiter.refund(...ANN, { cost: 10 });
  expect(await getInvoice()).toMatchObject({ overage: 0, prepaid: 40 });
});

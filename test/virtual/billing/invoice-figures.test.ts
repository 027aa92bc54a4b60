/** An invoice bills no unit that the customer has paid for in advance or has got back, and misses no other. */
import { describe, expect, it } from "vitest";
import { DAY, deploy, HOUR, MINUTE, type Rules } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const API = { match: false, limit: 1_000, limits: { pro: 10_000 }, window: "month", usage: true } as const;
const CREDITS = { carryOver: true } as const;

async function start(api: Rules[string] = API) {
  const site = await deploy({ rules: { api }, start: "2027-01-10", env: { ADMIN_TOKEN } });
  const isolate = site.startIsolate();
  const getInvoice = async (at = "2027-01-15") => {
    await site.advance(MINUTE);
    const { allowed, refunded, prepaid, overage, billable } = await isolate.limiter.usage("api", "ann", {
      at,
    });
    return { allowed, refunded, prepaid, overage, billable };
  };
  return { site, isolate, limiter: isolate.limiter, getInvoice };
}

const toInvoice = (
  allowed: number,
  refunded: number,
  prepaid: number,
  overage: number,
  billable: number,
) => ({
  allowed,
  refunded,
  prepaid,
  overage,
  billable,
});

describe("usage that the owner learns of after its period", () => {
  const END = "2027-02-01";

  /** Ann has a top-up of 50,000, and has used this much of her plan. */
  async function startLate(used: number) {
    const started = await start();
    await started.site.advanceTo("2027-01-31T23:59:00Z");
    await started.limiter.limit("api", "ann", { cost: used });
    await started.limiter.topUp("api", "ann", 50_000);
    const sumBillable = async (): Promise<number> => {
      await started.site.advanceTo("2027-02-05");
      const invoices = [await started.getInvoice(), await started.getInvoice(END)];
      return invoices.reduce((sum, { billable = Number.NaN }) => sum + billable, 0);
    };
    return { ...started, sumBillable };
  }

  it("is prepaid if it comes from a lease of the top-up", async () => {
    const { site, isolate, limiter, sumBillable } = await startLate(1_000);
    const sendUntil = async (end: number): Promise<void> => {
      while (site.now < end) {
        await limiter.limit("api", "ann", { request: isolate.createRequest() });
        await site.advance(100);
      }
    };
    await sendUntil(Date.parse(END) - 2_000);
    const heal = site.network.cut({ to: "owner" });
    await sendUntil(Date.parse(END) - 1_000);
    await site.advanceTo(END);
    heal();
    await limiter.peek("api", "ann");
    expect(await sumBillable()).toBe(1_000);
  });

  it.each([
    [1_000, 80, 1_000],
    [950, 80, 1_000],
    [500, 80, 580],
    [1_000, undefined, 1_000],
  ])(
    "after %i units, a settlement of %s is billed only as far as the plan had quota",
    async (used, cost, billable) => {
      const { site, limiter, sumBillable } = await startLate(used);
      // With credits, the period of the grant pays for a reservation.
      await limiter.topUp("api", "ann", 5, CREDITS);
      const reservation = await limiter.reserve("api", "ann", { cost: 100, hold: "5m" });
      await site.advance(2 * MINUTE);
      if (cost !== undefined) {
        await limiter.settle(reservation.receipt as string, cost);
      }
      await site.advance(HOUR);
      await limiter.peek("api", "ann");
      expect(await sumBillable()).toBe(billable);
    },
  );
});

it("leaves out credits and refunds, in every kind of report", async () => {
  const { site, isolate, limiter, getInvoice } = await start();
  await limiter.topUp("api", "ann", 500, CREDITS);
  await limiter.limit("api", "ann", { cost: 1_200 });
  await limiter.refund("api", "ann", { cost: 50 });
  const expected = toInvoice(1_200, 50, 150, 0, 1_000);
  expect(await getInvoice()).toEqual(expected);

  // The first report makes the period final, and the second reads that result.
  await site.advanceTo("2027-02-05");
  expect([await getInvoice(), await getInvoice()]).toEqual([expected, expected]);

  const range = { from: "2027-01-01", to: "2027-02-01" };
  for (const by of ["hour", "day", "month", "period"] as const) {
    for (const key of [{}, { key: "ann" }]) {
      expect((await isolate.service.usage({ rule: "api", ...range, ...key, by })).usage).toMatchObject([
        expected,
      ]);
    }
  }
  const query = new URLSearchParams({ rule: "api", ...range, format: "csv" });
  const csv = await isolate.fetch(`/_onecount/v1/usage?${query}`, {
    headers: { Authorization: `Bearer ${ADMIN_TOKEN}` },
  });
  expect(await csv.text()).toMatch(
    /,refunded,prepaid,overage,billable,incomplete\r\n.*,50,150,0,1000,false\r\n$/,
  );
  const { client } = createFrontEnds(() => isolate);
  expect(await client.usage({ rule: "api", ...range })).toMatchObject({
    usage: [expected],
  });
});

it("has a top-up, and a job beyond it", async () => {
  const { limiter, getInvoice } = await start();
  await limiter.topUp("api", "ann", 200);
  await limiter.charge("api", "ann", 1_500);
  expect(await getInvoice()).toEqual(toInvoice(1_500, 0, 200, 300, 1_300));

  await limiter.reset("api", "ann");
  await limiter.setCount("api", "ann", 1_100);
  expect(await getInvoice()).toEqual(toInvoice(1_500, 0, 200, 300, 1_300));
});

it("has a reservation only once it is settled", async () => {
  const { site, limiter, getInvoice } = await start();
  await limiter.topUp("api", "ann", 500, CREDITS);
  const { receipt = "" } = await limiter.reserve("api", "ann", { cost: 1_400, hold: "1m" });
  await site.advance(HOUR);
  expect(await limiter.peek("api", "ann")).toMatchObject({ credits: 100 });
  expect(await getInvoice()).toEqual(toInvoice(0, 0, 0, 0, 0));

  await limiter.settle(receipt, 1_100);
  expect(await getInvoice()).toEqual(toInvoice(1_100, 0, 100, 0, 1_000));
});

it("has the credits that a middleware holds for a response, also after a new secret", async () => {
  const cost = { by: "response-header:x-cost", max: 100 } as const;
  const site = await deploy({
    rules: { api: { limit: 0, window: "month", usage: true, cost } },
    worker({ createLimiter, rules }) {
      const limiter = createLimiter({ rules });
      const respond = () => new Response("ok", { headers: { "x-cost": "30" } });
      return { limiter, fetch: limiter.protect(respond, { key: () => "ann" }).fetch };
    },
  });
  await site.startIsolate().limiter.topUp("api", "ann", 500, CREDITS);
  const previous = site.platform.env.KEY_SECRET;
  for (const env of [
    {},
    { KEY_SECRET: "second-0123456789abcdef0123456789", KEY_SECRET_PREVIOUS: previous },
  ]) {
    await site.redeploy({ env });
    const isolate = site.startIsolate("CDG");
    for (const _ of [1, 2]) {
      expect(await (await isolate.fetch("/", { method: "POST" })).text()).toBe("ok");
      await site.advance(MINUTE);
    }
  }
  expect(await site.startIsolate().limiter.usage("api", "ann")).toMatchObject(toInvoice(120, 0, 120, 0, 0));
});

describe("a refund", () => {
  it("counts once, and only up to the usage", async () => {
    const { limiter, getInvoice } = await start();
    await limiter.limit("api", "ann", { cost: 400 });
    for (const _ of [1, 2]) {
      await limiter.refund("api", "ann", { cost: 100, idempotencyKey: "job" });
    }
    expect(await getInvoice()).toEqual(toInvoice(400, 100, 0, 0, 300));

    await limiter.refund("api", "ann", { cost: 900 });
    expect(await getInvoice()).toEqual(toInvoice(400, 400, 0, 0, 0));
  });

  it("for a final period belongs to the current one, up to the usage that is left", async () => {
    const { site, limiter, getInvoice } = await start();
    await limiter.charge("api", "ann", 1_300);
    const chargedAt = site.now;
    await limiter.refund("api", "ann", { cost: 100 });
    await site.advanceTo("2027-02-05");
    const january = await getInvoice();

    for (const cost of [1_000, 1_000]) {
      expect((await limiter.refund("api", "ann", { cost, chargedAt })).warning).toBeUndefined();
    }
    expect((await limiter.refund("api", "ann", { chargedAt })).warning).toContain("nothing was refunded");
    expect(await getInvoice()).toEqual(january);
    expect(await getInvoice("2027-02-05")).toEqual(toInvoice(0, 1_200, 0, -200, -1_200));
  });

  it.each([{ algorithm: "sliding-window" }, { algorithm: "token-bucket" }] as const)(
    "counts under a short %j, before and after the charge has expired",
    async (algorithm) => {
      const { site, limiter, getInvoice } = await start({
        match: false,
        limit: 100,
        window: "1m",
        usage: true,
        ...algorithm,
      });
      await limiter.limit("api", "ann", { cost: 9 });
      const chargedAt = site.now;
      await limiter.refund("api", "ann", { cost: 2 });
      await site.advance(DAY);
      await limiter.refund("api", "ann", { cost: 50, chargedAt });
      expect(await getInvoice()).toEqual(toInvoice(9, 9, 0, 0, 0));
    },
  );

  it.each([0, 30])("cancels overage before it returns credits, %i days later", async (days) => {
    const { site, limiter } = await start();
    await limiter.topUp("api", "ann", 500, CREDITS);
    await limiter.limit("api", "ann", { cost: 1_500 });
    await limiter.charge("api", "ann", 300);
    const chargedAt = site.now;
    await site.advance(days * DAY);

    expect(await limiter.refund("api", "ann", { cost: 300, chargedAt })).toMatchObject({ credits: 0 });
    expect(await limiter.refund("api", "ann", { cost: 200, chargedAt })).toMatchObject({ credits: 200 });
  });

  it("has an idempotency key also after 1,000 others", async () => {
    const { limiter } = await start({ ...API, usage: false, limit: 2_000 });
    await limiter.charge("api", "ann", 2_000, { idempotencyKey: "job-1001" });
    const refund = (job: number, cost = 1) =>
      limiter.refund("api", "ann", { cost, idempotencyKey: `job-${job}` });
    for (let job = 0; job <= 1_001; job += 1) {
      await refund(job);
    }

    const repeated = { duplicate: true, used: 998 };
    expect([await refund(0), await refund(1_001)]).toMatchObject([repeated, repeated]);
    await expect(refund(1_001, 2)).rejects.toThrow("idempotencyKey");
  });
});

it("bills no overage that an upgrade has covered", async () => {
  const { limiter, getInvoice } = await start();
  await limiter.charge("api", "ann", 1_700);
  expect(await limiter.limit("api", "ann", { plan: "pro" })).toMatchObject({ remaining: 8_299 });
  expect(await getInvoice()).toEqual(toInvoice(1_701, 0, 0, 0, 1_701));
});

describe.each([
  ["a downgrade", 8_000, "pro", 0],
  ["overage", 1_700, "free", 700],
] as const)("after %s", (_, used, plan, overage) => {
  it.each([false, true])(
    "a purchase can be spent in full, and no more (carryOver: %s)",
    async (carryOver) => {
      const { limiter, getInvoice } = await start();
      const request = (cost: number) => limiter.limit("api", "ann", { plan: "free", cost });
      await limiter.charge("api", "ann", used, { plan });
      expect(await request(1)).toMatchObject({ success: false });
      await limiter.topUp("api", "ann", 500, { carryOver, plan: "free" });

      expect(await limiter.peek("api", "ann", { plan: "pro" })).toMatchObject({ remaining: 10_500 - used });
      expect([await request(300), await request(201), await request(200), await request(1)]).toMatchObject([
        { success: true, remaining: 200 },
        { success: false },
        { success: true, remaining: 0 },
        { success: false },
      ]);
      expect(await getInvoice()).toEqual(toInvoice(used + 500, 0, 500, overage, used));
    },
  );
});

describe("a report without an anchor", () => {
  const anchor = Date.parse("2026-12-15");

  /** Ann's period runs from 15 January to 15 February. */
  async function startAnchored() {
    const world = await start();
    for (const [day, cost] of [
      ["2027-01-20", 300],
      ["2027-02-03", 200],
    ] as const) {
      await world.site.advanceTo(day);
      await world.limiter.limit("api", "ann", { anchor, cost });
    }
    await world.site.advance(MINUTE);
    return world;
  }

  it("follows the stored one, and names it", async () => {
    const { isolate, limiter } = await startAnchored();
    expect(await limiter.usage("api", "ann")).toMatchObject({
      start: Date.parse("2027-01-15"),
      allowed: 500,
      anchor,
    });
    expect(await isolate.service.usage({ rule: "api", key: "ann", by: "period" })).toMatchObject({
      anchor: "2026-12-15T00:00:00Z",
      usage: [{ from: "2027-01-15T00:00:00Z", allowed: 500 }],
    });
  });

  it("follows the calendar if it has `at`", async () => {
    const report = await (await startAnchored()).limiter.usage("api", "ann", { at: "2027-01-20" });
    expect(report).toMatchObject({ start: Date.parse("2027-01-01"), allowed: 300 });
    expect(report).not.toHaveProperty("anchor");
  });

  it("is not final while the owner is unreachable", async () => {
    const { site, limiter } = await startAnchored();
    site.network.fail({ to: "owner" });
    expect(await limiter.usage("api", "ann", { from: "2027-01-01" })).toMatchObject({
      final: false,
      incomplete: expect.stringContaining("owner"),
    });
  });
});

describe("reservations that expire while the customer is idle", () => {
  it("are each prepaid as far as they have held credits", async () => {
    const { site, limiter, getInvoice } = await start();
    await limiter.topUp("api", "ann", 500, CREDITS);
    const { receipt } = await limiter.reserve("api", "ann", { cost: 1_000, hold: "1m" });
    await limiter.reserve("api", "ann", { cost: 300, hold: "1m" });
    await site.advance(HOUR);

    await limiter.settle(receipt as string, 1_000);
    expect(await getInvoice()).toEqual(toInvoice(1_000, 0, 0, 0, 1_000));
  });

  it.each(["override", "plan"])("spend no top-up because their %s ends later", async (source) => {
    const { site, limiter } = await start();
    const plan = source === "plan" ? "pro" : undefined;
    if (plan === undefined) {
      await limiter.override("api", "ann", 10_000, 600);
    }
    await limiter.limit("api", "ann", { cost: 2_000, plan });
    await limiter.topUp("api", "ann", 200, { plan });
    await limiter.reserve("api", "ann", { cost: 150, hold: "1m", plan });
    await site.advance(HOUR);

    expect(await limiter.limit("api", "ann")).toMatchObject({ success: true, remaining: 199 });
  });
});

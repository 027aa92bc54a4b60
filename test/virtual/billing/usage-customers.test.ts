/** One rule bills a million customers a day. Beyond that, a report says that it may lack usage. */
import { describe, expect, it } from "vitest";
import { sumCounts } from "../../../simulation/virtual-platform/meter.ts";
import { DAY, deploy, HOUR, MINUTE } from "../support/deployment.ts";

/** The limits and the customers are this share of the real numbers. `USAGE_SCALE=0.1` gives the published figures. */
const SCALE = Number(process.env.USAGE_SCALE ?? 0.0002);
const MILLION = Math.round(1_000_000 * SCALE);
const FIRST_DAY = { from: "2027-01-05", to: "2027-01-06" } as const;
const TOO_MANY = expect.stringContaining("too many clients");

async function start() {
  const site = await deploy({
    start: "2027-01-05T00:10Z",
    rules: { api: { match: false, limit: 1_000, window: "1m", usage: true } },
    constants: { NEW_CLIENTS_MAX: MILLION, LEDGER_MAX: MILLION / 25, USAGE_RESULT_ROWS_MAX: MILLION / 10 },
  });
  const { limiter, service } = site.startIsolate();

  /** Lets each customer use 7 units, within ten hours. */
  async function serve(customers: number, prefix = "customer"): Promise<void> {
    for (let index = 1; index <= customers; index += 1) {
      await limiter.limit("api", `${prefix}-${index}`, { cost: 7 });
      if (index % (customers / 20) === 0) {
        await site.advance(30 * MINUTE);
      }
    }
  }

  return { site, limiter, service, serve };
}

it("the rows of the collectors grow linearly up to a million customers a day", async ({ annotate }) => {
  async function measure(customers: number) {
    const { site, limiter, service, serve } = await start();
    const count = () => sumCounts(site.objects("collector").map(({ counts }) => counts));
    await serve(customers);
    await site.advance(DAY);
    const stored = count();

    for (const index of [1, customers]) {
      const result = await limiter.usage("api", `customer-${index}`, FIRST_DAY);
      expect(result).toMatchObject({ allowed: 7, final: true });
    }
    const readPerInvoice = (count().rowsRead - stored.rowsRead) / 2;

    // A report of all customers keeps its total, also once the day is part of its month's sums.
    for (const by of ["day", "period", "month"] as const) {
      const { usage, incomplete } = await service.usage({ rule: "api", ...FIRST_DAY, by });
      expect(usage.reduce((sum, { allowed }) => sum + allowed, 0)).toBe(7 * customers);
      expect(incomplete).toEqual(customers > MILLION / 10 ? TOO_MANY : undefined);
    }
    await site.advance(3 * DAY);
    const { usage } = await service.usage({ rule: "api", by: "month" });
    expect(usage.reduce((sum, { allowed }) => sum + allowed, 0)).toBe(7 * customers);
    expect(site.logs("usage-lost")).toEqual([]);

    const figures = { customers, written: stored.rowsWritten, read: stored.rowsRead, readPerInvoice };
    await annotate(JSON.stringify(figures));
    return figures;
  }

  const [few, many] = [await measure(MILLION / 10), await measure(MILLION)];
  expect(many.written).toBeLessThanOrEqual(10 * few.written);
  expect(many.read).toBeLessThanOrEqual(10 * few.read);
  expect(many.readPerInvoice).toBeLessThanOrEqual(1.5 * few.readPerInvoice);
}, 600_000);

describe.each(["limit", "charge"] as const)(
  "on a day with too many clients, with usage from %s,",
  (method) => {
    async function flood() {
      const { site, limiter, service, serve } = await start();
      const use = (key: string) =>
        method === "limit" ? limiter.limit("api", key, { cost: 7 }) : limiter.charge("api", key, 7);
      await use("early");
      await serve(MILLION + MILLION / 10, "made-up");
      await use("late");
      await use("early");
      await site.advance(DAY);
      return { site, limiter, service, serve, use };
    }

    it("a new customer's report is not final and says why, and each collector logs the day once", async () => {
      const { site, limiter, service } = await flood();
      const result = await limiter.usage("api", "late", FIRST_DAY);
      expect(result).toMatchObject({ allowed: 0, final: false, incomplete: TOO_MANY });
      for (const by of ["day", "period"] as const) {
        expect((await service.usage({ rule: "api", key: "late", ...FIRST_DAY, by })).incomplete).toEqual(
          TOO_MANY,
        );
      }
      const event = { rule: "api", problem: expect.stringContaining("2027-01-05") };
      expect(site.logs("usage-lost")).toMatchObject([event, event]);
    });

    it("made-up keys do not keep a known customer from being billed, even if it is idle on that day", async () => {
      const { site, limiter, serve, use } = await flood();
      expect(await limiter.usage("api", "early", FIRST_DAY)).toMatchObject({ allowed: 14, final: true });

      await serve(MILLION + MILLION / 10, "further");
      await site.advanceTo("2027-01-07T01:00Z");
      await use("late");
      await site.advance(DAY + HOUR);
      const to = "2027-01-08";
      expect(await limiter.usage("api", "early", { ...FIRST_DAY, to })).toMatchObject({
        allowed: 14,
        final: true,
      });
      expect(await limiter.usage("api", "late", { from: "2027-01-07", to })).toMatchObject({
        allowed: 7,
        final: true,
      });
    });
  },
);

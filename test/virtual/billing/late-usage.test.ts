/** Usage that arrives after its invoice is billed once, in the next whole period. */
import { expect, it } from "vitest";
import { DAY, deploy, HOUR, SECOND } from "../support/deployment.ts";

async function startBilling() {
  const site = await deploy({
    start: "2090-01-10",
    rules: { api: { limit: 1_000, window: "day", usage: true } },
  });
  site.network.fail({ from: "LHR", to: "hub" });
  const start = site.now;
  const read = async (options: object) =>
    (await site.startIsolate().limiter.usage("api", "ann", options)).allowed;
  /** Spends on a day, and delivers that usage only after the day's invoice, which it returns. */
  const spendLate = async (day: number, cost: number) => {
    await site.advanceTo(start + day * DAY + 23 * HOUR);
    const isolate = site.startIsolate();
    const restore = site.network.fail({ from: isolate, method: "used" });
    await isolate.limiter.limit("api", "ann", { cost });
    await site.advance(3 * HOUR);
    const invoice = await read({ at: start + day * DAY });
    restore();
    await isolate.limiter.limit("api", "bob");
    return invoice;
  };
  return { site, start, read, spendLate };
}

it("usage that is late in two periods in a row is billed in full", async () => {
  const { site, start, read, spendLate } = await startBilling();
  const invoices = [await spendLate(0, 7), await spendLate(1, 5)];
  await site.advance(DAY);
  expect([...invoices, await read({ at: start + 2 * DAY })]).toEqual([0, 7, 5]);
});

it("a part of a period does not take over late usage", async () => {
  const { site, start, read, spendLate } = await startBilling();
  await spendLate(0, 7);
  await site.advance(DAY);
  const firstHour = await read({ from: start + DAY, to: start + DAY + HOUR });
  expect([firstHour, await read({ at: start + DAY })]).toEqual([0, 7]);
});

it("a slow caller cannot replace a final invoice with its older totals", async () => {
  const { site, start, read } = await startBilling();
  const spender = site.startIsolate();
  const restore = site.network.fail({ from: spender, method: "used" });
  await site.advanceTo(start + 23 * HOUR);
  await spender.limiter.limit("api", "ann", { cost: 7 });
  await site.advance(3 * HOUR);

  // The caller's first call looks for an invoice, and its second proposes one.
  const caller = site.startIsolate();
  const link = { from: caller, method: "finalUsage" };
  const isProposed = () => site.network.calls(link).length > 1;
  site.network.inject(link, () => (isProposed() ? { delayMs: 20 * SECOND } : undefined));
  const slow = caller.limiter.usage("api", "ann", { at: start });
  await site.advance(2 * SECOND);
  expect(isProposed()).toBe(true);
  restore();
  expect(await spender.limiter.usage("api", "ann", { at: start })).toMatchObject({ allowed: 7, final: true });
  await slow;
  await site.advance(HOUR);
  expect(await read({ at: start })).toBe(7);
});

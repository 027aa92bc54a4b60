/** A top-up for a customer whose limit is 0. */
import { expect, it } from "vitest";
import { DAY, deploy, MINUTE } from "../support/deployment.ts";

const PLANS = { limit: 10, limits: { prepaid: 0, pro: 100 }, window: "month" } as const;

async function start(rule: object) {
  const site = await deploy({ rules: { api: { match: false, ...rule } } as never, start: "2027-01-10" });
  return { site, limiter: site.startIsolate().limiter };
}

it.each([
  ["the rule", { limit: 0, window: "month" }, {}, "2027-02-01"],
  ["a fixed window", { limit: 0, window: "7d", algorithm: "fixed-window", align: "clock" }, {}, "2027-01-14"],
  ["a plan", PLANS, { plan: "prepaid" }, "2027-02-01"],
  ["a plan with an anchor", PLANS, { plan: "prepaid", anchor: "2026-12-20" }, "2027-01-20"],
  ["the call", PLANS, { limit: 0 }, "2027-02-01"],
])("under a limit of 0 from %s, it counts once, until the period ends", async (_, rule, terms, end) => {
  const { site, limiter } = await start(rule);
  const topUp = () => limiter.topUp("api", "ann", 50, { ...terms, idempotencyKey: "payment" });
  const isAllowed = async (cost: number) => (await limiter.limit("api", "ann", { ...terms, cost })).success;

  expect(await topUp()).toMatchObject({ remaining: 50, duplicate: false });
  expect(await isAllowed(20)).toBe(true);
  expect(await topUp()).toMatchObject({ remaining: 30, duplicate: true });

  await site.advanceTo(new Date(Date.parse(end) - DAY).toISOString());
  expect([await isAllowed(31), await isAllowed(29)]).toEqual([false, true]);
  await site.advanceTo(end);
  expect(await isAllowed(1)).toBe(false);
});

it.each(["clock", "key"])("ends with a running fixed window (align: %s)", async (align) => {
  const { site, limiter } = await start({ ...PLANS, window: "7d", algorithm: "fixed-window", align });
  const prepaid = { plan: "prepaid" };
  const { reset } = await limiter.limit("api", "ann");
  await site.advanceTo(reset - MINUTE);
  await limiter.topUp("api", "ann", 50, prepaid);

  expect(await limiter.peek("api", "ann", prepaid)).toMatchObject({ remaining: 50 });
  await site.advanceTo(reset + MINUTE);
  expect(await limiter.peek("api", "ann", prepaid)).toMatchObject({ remaining: 0 });
});

it('under the window "forever", it does not end', async () => {
  const { site, limiter } = await start({ limit: 0, window: "forever" });
  await limiter.topUp("api", "ann", 50);
  await site.advance(400 * DAY);
  expect(await limiter.limit("api", "ann", { cost: 50 })).toMatchObject({ success: true });
});

it("without the plan, it waits for a higher limit, and says so", async () => {
  const { limiter } = await start(PLANS);
  await limiter.topUp("api", "ann", 1, { carryOver: true });
  await limiter.limit("api", "ann", { plan: "prepaid" });
  await limiter.limit("api", "bob", { plan: "pro" });

  expect((await limiter.topUp("api", "ann", 50)).warning).toContain("limit is 0");
  expect((await limiter.topUp("api", "bob", 50)).warning).toBeUndefined();
  expect(await limiter.peek("api", "ann", { plan: "pro" })).toMatchObject({ remaining: 150 });
});

it("does not lift an operator's limit of 0", async () => {
  const { limiter } = await start({ limit: 0, window: "month" });
  await limiter.override("api", "ann", 0, "1d");
  await limiter.topUp("api", "ann", 50);
  expect(await limiter.limit("api", "ann")).toMatchObject({ success: false });
});

it("ends with the period, although a ban lasts longer", async () => {
  const { site, limiter } = await start({ limit: 0, window: "month" });
  await limiter.charge("api", "ann", 1);
  await limiter.block("api", "ann", "forever");
  await limiter.topUp("api", "ann", 50);
  await site.advanceTo("2027-02-01");
  await limiter.unban("api", "ann");
  expect(await limiter.limit("api", "ann")).toMatchObject({ success: false });
});

/** `prepaid` has exactly those units of `allowed` that a purchase has paid for, however an isolate ends. */
import { describe, expect, it } from "vitest";
import { send, worker } from "../support/busy-customer.ts";
import { DAY, deploy, HOUR, MINUTE, SECOND } from "../support/deployment.ts";

const PLAN = 10_000;
const BY_RESPONSE = { cost: { by: "response-header:x-cost", max: 5 } };

/** The plan is used up, so the purchase pays for all further requests. */
async function start(carryOver: boolean, fields: object, date = "2027-03-31T10:00Z") {
  const api = { match: false, limit: PLAN, window: "month", usage: true, ...fields } as const;
  const site = await deploy({ worker, rules: { api }, start: date });
  const { limiter } = site.startIsolate();
  await limiter.charge("api", "ann", PLAN);
  await limiter.topUp("api", "ann", 50_000, { carryOver });
  await site.advance(MINUTE);

  const getInvoice = (at = "2027-03-31") => site.startIsolate().limiter.usage("api", "ann", { at });
  return { site, isolate: site.startIsolate(), getInvoice };
}

describe.each([
  ["a top-up", false, {}, 1],
  ["credits", true, {}, 1],
  ["a top-up, with costs from the response", false, BY_RESPONSE, 3],
  ["credits, with costs from the response", true, BY_RESPONSE, 3],
])("a customer who spends %s", (_, carryOver, fields, cost) => {
  it.each([40, 130])("is billed only for the plan if a deployment follows %i requests", async (count) => {
    const { site, isolate, getInvoice } = await start(carryOver, fields);
    await send(site, isolate, count);
    await site.redeploy();
    await site.advance(HOUR);
    await site.startIsolate().limiter.limit("api", "ann");

    await site.advanceTo("2027-04-02");
    expect(await getInvoice()).toMatchObject({ billable: PLAN, final: true });
  });

  it("has every request on the invoice, also after a restart of the owner and a lost reply", async () => {
    const { site, isolate, getInvoice } = await start(carryOver, fields);
    await send(site, isolate, 30);
    site.resetObjects("owner");
    await send(site, isolate, 30);
    site.network.loseReplies({ from: isolate, to: "owner", times: 1 });
    await send(site, isolate, 30);

    await site.advanceTo("2027-04-02");
    expect(await getInvoice()).toMatchObject({
      allowed: PLAN + 90 * cost,
      prepaid: 90 * cost,
      billable: PLAN,
    });
  });

  it("is billed for none of the requests at the end of the period", async () => {
    const { site, isolate, getInvoice } = await start(carryOver, fields);
    await site.advanceTo(Date.parse("2027-04-01") - 20 * SECOND);
    await send(site, isolate, 50);

    await site.advance(2 * DAY);
    const [march, april] = [await getInvoice(), await getInvoice("2027-04-01")];
    expect([march.billable, april.billable, march.allowed + april.allowed]).toEqual([
      PLAN,
      0,
      PLAN + 50 * cost,
    ]);
  });
});

it("a lost lease lowers no later invoice", async () => {
  const { site, isolate, getInvoice } = await start(false, {});
  await send(site, isolate, 130);
  await site.redeploy();
  for (const day of ["2027-04-02", "2027-05-20"]) {
    await site.advanceTo(day);
    await site.startIsolate().limiter.limit("api", "ann");
    await site.advance(HOUR);
    expect(await getInvoice(day)).toMatchObject({ allowed: 1, prepaid: 0 });
  }
});

it("a move bills none of a lost lease", async () => {
  const { site, isolate, getInvoice } = await start(false, {});
  await send(site, isolate, 130);
  await site.redeploy({
    rules: { api: { match: false, limit: PLAN, window: "month", usage: true, owners: 8 } },
  });
  await site.advance(HOUR);
  await site.startIsolate().limiter.limit("api", "ann");
  await site.advance(HOUR);
  expect(await getInvoice()).toMatchObject({ billable: PLAN });
});

it.each([
  ["a move", {}, { owners: 8 } as const],
  ["a new `usage = true`", { usage: false }, {}],
])("the first request after %s is on the invoice with its credit", async (_, before, after) => {
  const { site, getInvoice } = await start(true, before);
  await site.redeploy({
    rules: { api: { match: false, limit: PLAN, window: "month", usage: true, ...after } },
  });
  await site.advance(MINUTE);

  const isolate = site.startIsolate();
  await Promise.all([send(site, isolate, 5), send(site, isolate, 5)]);
  await site.redeploy();
  await site.advance(HOUR);

  const { prepaid, billable } = await getInvoice();
  expect([prepaid, billable]).toEqual([10, "usage" in before ? 0 : PLAN]);
});

it("a top-up keeps its leases", async () => {
  const { site, isolate } = await start(false, {});
  expect(await send(site, isolate, 300)).toBe(300);
  expect(site.network.calls({ from: isolate, to: "owner" }).length).toBeLessThanOrEqual(10);
});

/** A customer's usage stays in one piece when the secret changes. */
import { expect, it } from "vitest";
import { DAY, deploy, HOUR } from "../support/deployment.ts";
import { ADMIN_TOKEN, createFrontEnds } from "../support/front-ends.ts";

const [FIRST, SECOND] = ["the first secret of this test", "the second secret of this test"];
const rules = { api: { match: false, limit: 1_000, window: "day", usage: true } } as const;

async function startBilling(env: object = {}) {
  const site = await deploy({
    start: "2090-01-10",
    rules,
    env: { ADMIN_TOKEN, KEY_SECRET: undefined, ...env },
  });
  const ends = createFrontEnds(() => site.startIsolate());
  const spend = async (key: string, cost: number): Promise<void> => {
    await site.startIsolate().limiter.limit("api", key, { cost });
    await site.advance(HOUR);
  };
  return { site, start: site.now, spend, ...ends };
}

async function spendUnderThreeSecrets(env?: object) {
  const billing = await startBilling(env);
  const { site, spend } = billing;
  await spend("ann", 1);
  await spend("bob", 50);
  await site.redeploy({ env: { KEY_SECRET: FIRST } });
  await spend("ann", 2);
  await site.redeploy({ env: { KEY_SECRET: SECOND, KEY_SECRET_PREVIOUS: FIRST } });
  await spend("ann", 4);
  return billing;
}

it("an invoice covers all secrets, with one query to each collector", async () => {
  const { site, code } = await spendUnderThreeSecrets();
  expect(await code("usage", "api", "ann")).toMatchObject({ allowed: 7 });
  expect(site.network.calls({ from: "isolate", to: "collector", method: "usage" })).toHaveLength(2);
});

it("a report on all customers has one row for each, if keys are stored", async () => {
  const { http } = await spendUnderThreeSecrets({ KEY_DISPLAY: "plain" });
  const { usage } = await http("usage?rule=api&by=month");
  expect(usage).toHaveLength(2);
  expect(usage).toContainEqual(expect.objectContaining({ key: "key=ann", allowed: 7 }));
});

it("forget erases a customer's usage under all secrets, and no other customer's", async () => {
  const { code, http } = await spendUnderThreeSecrets();
  expect(await http("forget", { rule: "*", key: "ann" })).toMatchObject({ complete: true });
  expect(await code("usage", "api", "ann")).toMatchObject({ allowed: 0 });
  expect((await http("usage?rule=api&by=month")).usage).toMatchObject([{ allowed: 50 }]);
});

it("a final invoice stays final under a new secret, and its late usage is billed once", async () => {
  const { site, start, code, spend } = await startBilling();
  site.network.fail({ from: "LHR", to: "hub" });
  await spend("ann", 1);
  await site.advanceTo(start + 23 * HOUR);
  const late = site.startIsolate();
  const restore = site.network.fail({ from: late, method: "used" });
  await late.limiter.limit("api", "ann", { cost: 7 });
  await site.advance(3 * HOUR);
  const readInvoice = (day: number) => code("usage", "api", "ann", { at: start + day * DAY });
  expect(await readInvoice(0)).toMatchObject({ allowed: 1, final: true });

  restore();
  await late.limiter.limit("api", "bob");
  await site.advance(DAY);
  await site.redeploy({ env: { KEY_SECRET: FIRST } });
  expect([await readInvoice(0), await readInvoice(1)]).toMatchObject([{ allowed: 1 }, { allowed: 7 }]);
});

it("reports and erasures fail while KEY_SECRET_PREVIOUS cannot be read, and limits keep working", async () => {
  const KEY_SECRET_PREVIOUS = { get: () => Promise.reject(new Error("down")) };
  const { api, code } = await startBilling({ KEY_SECRET: SECOND, KEY_SECRET_PREVIOUS });
  expect(await code("limit", "api", "ann")).toMatchObject({ success: true });
  expect(await code("usage", "api", "ann")).toMatchObject({ code: "unavailable" });
  expect(await api("forget", { rule: "*", key: "ann" })).toMatchObject({ status: 503 });
});

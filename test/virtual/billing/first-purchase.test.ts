/** A new customer buys credits for a bare key, before any request shows which counter it uses. */
import { expect, it } from "vitest";
import { deployShop } from "../support/credit-shop.ts";
import { type Isolate, MINUTE } from "../support/deployment.ts";
import { createFrontEnds } from "../support/front-ends.ts";

const RULE = { match: { path: "/" }, key: ["header:authorization"], limit: 0, window: "month" } as const;
const PAYMENT = { idempotencyKey: "payment" };

const WAYS: Record<string, (isolate: Isolate) => Promise<boolean>> = {
  limit: async (isolate) => (await createFrontEnds(() => isolate).code("limit", "api", "k1")).success,
  reserve: async (isolate) => (await createFrontEnds(() => isolate).code("reserve", "api", "k1")).success,
  "the service binding": async ({ service }) => (await service.limit({ rule: "api", key: "k1" })).success,
  "a plain header": async ({ fetch }) => (await fetch("/", { headers: { authorization: "k1" } })).ok,
  "a bearer token": async ({ fetch }) => (await fetch("/", { headers: { authorization: "Bearer k1" } })).ok,
};

it.each(Object.entries(WAYS))("the credits pay once for %s", async (_, send) => {
  const { site, buy } = await deployShop({}, RULE);
  const idle = site.startIsolate();
  await idle.service.limit({ rule: "api", key: "other" });
  await site.advance(10 * MINUTE);
  await buy("k1", 10, PAYMENT);
  expect(await send(idle)).toBe(true);
  expect(await buy("k1", 10, PAYMENT)).toMatchObject({ duplicate: true });
  for (let sent = 1; sent < 12; sent += 1) {
    expect(await send(idle)).toBe(sent < 10);
  }
});

it.each(Object.entries(WAYS))("first requests at several isolates all pass with %s", async (_, send) => {
  const { site, buy, getBalance } = await deployShop({}, RULE);
  await buy("k1", 10, PAYMENT);
  const results = await Promise.all(
    site.startIsolates(4).flatMap((isolate) => [send(isolate), send(isolate)]),
  );
  expect(results).toEqual(Array(8).fill(true));
  expect(await buy("k1", 10, PAYMENT)).toMatchObject({ duplicate: true });
  expect(await getBalance("k1")).toBe(2);
});

it.each([1, 2, 3, 4, 5])("a move that fails after %i commands loses nothing", async (count) => {
  const { site, buy, spend } = await deployShop({}, RULE);
  await buy("k1", 10, PAYMENT);
  let sent = 0;
  const heal = site.network.inject({ to: "owner", method: "command" }, () =>
    sent++ < count ? undefined : { error: new Error("interrupted") },
  );
  await spend("k1", 11);
  await site.advance(MINUTE);
  heal();
  await buy("k1", 10, PAYMENT);
  expect((await spend("k1", 10)).success).toBe(true);
  await site.advance(MINUTE);
  expect((await spend("k1", 1)).success).toBe(false);
});

it("a counter in use keeps its credits, and the second counter is reported once", async () => {
  const { site, buy, spend } = await deployShop({}, RULE);
  await buy("k1", 10);
  await spend("header:authorization=Bearer k1", 1);
  for (const _ of [1, 2]) {
    expect((await spend("k1", 1)).success).toBe(false);
    await site.advance(MINUTE);
  }
  expect(JSON.stringify(site.logs()).match(/under two counters/g)).toHaveLength(1);
});

it("a header cannot take the credits of a key from code", async () => {
  const { http, spend } = await deployShop({}, RULE);
  await http("top-up", { rule: "api", key: "key=ann", amount: 10, carryOver: true });
  expect((await spend("header:authorization=ann", 1)).success).toBe(false);
});

/** The methods of `RateLimiter`, compared with the limiter in the same Worker. */
import { expect, it } from "vitest";
import { deploy, type Scope, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, callApi } from "../support/requests.ts";

const rules = { api: { match: false, limit: 3, limits: { pro: 9 }, window: "month" } } as const;

it.each([
  ["code", { rules }],
  ["RULES", { env: { RULES: rules } }],
])("with rules in %s, an observer sees the calls", async (_, options) => {
  const seen: unknown[] = [];
  const observer = { name: "count", onDecision: (event: unknown) => void seen.push(event) };
  const worker = ({ createLimiter, rules }: Scope) => createLimiter({ rules, plugins: [observer] });
  const { service } = (await deploy({ worker, ...options })).startIsolate();
  for (let sent = 0; sent < 10; sent += 1) {
    await service.limit({ rule: "api", key: "ann" });
  }
  expect(seen).toHaveLength(10);
});

it.each(["limit", "acquire"] as const)("%s with a location uses the nearest hub", async (method) => {
  const site = await deploy({ env: { RULES: rules } });
  const location = { colo: "SYD", continent: "OC", longitude: "151.2" };
  const isolate = site.startIsolate({ ...location, latitude: -33.9, longitude: 151.2 });
  await isolate.service[method]({ rule: "api", key: "ann", location });
  await site.advance(SECOND);
  const names = site.network.calls({ from: isolate, to: "hub" }).map(({ to }) => to.name);
  expect([names.includes("oc"), names.includes("enam")]).toEqual([true, false]);
});

it.each([
  ["an integer", 42, {}],
  ["a list", ["team", 7], {}],
  ["an empty key", "", {}],
  ["a long key", "k".repeat(2_000), {}],
  ["null", "ann", { plan: null, anchor: null, limit: null }],
  ["an empty plan", "ann", { plan: "" }],
  ["a cost of 0", "ann", { cost: 0 }],
  ["a huge cost", "ann", { cost: 1e30 }],
])("limit accepts %s, and shares the counter of limiter.limit", async (_, key, options) => {
  const { service, limiter } = (await deploy({ env: { RULES: rules } })).startIsolate();
  await limiter.limit("api", key);
  const { success, reason } = await service.limit({ rule: "api", key, ...options });
  const { remaining } = await limiter.peek("api", key);
  await limiter.limit("api", "other");
  const expected = await limiter.limit("api", "other", options);
  expect({ success, reason }).toEqual({ success: expected.success, reason: expected.reason });
  expect(remaining).toBe((await limiter.peek("api", "other")).remaining);
});

it("the commands accept an integer key, and null for a plan or an anchor", async () => {
  const { service, limiter } = (await deploy({ env: { RULES: rules } })).startIsolate();
  await limiter.limit("api", 42);
  await service.topUp({ rule: "api", key: 42, amount: 5, plan: null, anchor: null });
  expect(await limiter.peek("api", 42)).toMatchObject({ limit: 8 });
  await service.block("api", 42, 60);
  expect(await limiter.peek("api", 42)).toMatchObject({ reason: "blocked" });
});

it.each(["limit", "acquire"] as const)(
  "%s without a limit gets the rule's, and an HTTP call keeps the last one",
  async (method) => {
    const plain = { api: { match: false, limit: 3, window: "month" } };
    const isolate = (await deploy({ env: { RULES: plain, ADMIN_TOKEN } })).startIsolate();
    const client = { rule: "api", key: "ann" };
    const decide = (fields?: object) => isolate.service[method]({ ...client, ...fields });
    expect(await decide({ limit: 50, cost: 5 })).toMatchObject({ success: true, limit: 50 });
    expect((await callApi(isolate, `/v1/${method}`, client)).body.decision).toMatchObject({
      success: true,
      limit: 50,
    });

    expect(await decide()).toMatchObject({ success: false, limit: 3 });
    expect(await decide({ limit: 50 })).toMatchObject({ success: true, limit: 50 });
    expect(await isolate.service[method]({ all: [client] })).toMatchObject({ success: false, limit: 3 });
  },
);

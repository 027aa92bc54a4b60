/** A key from a response, such as `key=user:bob`, is passed to a route that counts. */
import { expect, it } from "vitest";
import { deployForEachTest } from "../support/front-ends.ts";

const rule = { match: false, limit: 5, window: "month" } as const;
const { at } = deployForEachTest({ rules: { api: { ...rule, usage: true }, other: rule } });
const { http } = at("LHR");

const WAYS: Record<string, (key: string) => Promise<{ warning?: string }>> = {
  limit: async (key) => (await http("limit", { rule: "api", key })).decision,
  "limit with a hold": async (key) => (await http("limit", { rule: "api", key, holdMs: 1_000 })).decision,
  "a batch": async (key) => (await http("limit", { requests: [{ rule: "api", key }] })).decisions[0],
  peek: async (key) => (await http("peek", { rule: "api", key })).decision,
  acquire: async (key) => (await http("acquire", { rule: "api", key })).decision,
  "acquire under two rules": async (key) =>
    (
      await http("acquire", {
        all: [
          { rule: "other", key: "ann" },
          { rule: "api", key },
        ],
      })
    ).decision,
  record: (key) => http("record", { rule: "api", key, amount: 1 }),
};

it.each(Object.keys(WAYS))("%s names the key to pass", async (way) => {
  expect((await WAYS[way]?.("key=user:bob"))?.warning).toContain('pass "user:bob"');
  expect(await WAYS[way]?.("user:bob")).not.toHaveProperty("warning");
});

it("the key still has its own counter", async () => {
  await http("limit", { rule: "api", key: "key=user:bob", cost: 5 });
  expect(await WAYS.limit?.("key=user:bob")).toMatchObject({ success: false, warning: expect.any(String) });
  expect(await WAYS.limit?.("user:bob")).toMatchObject({ success: true, remaining: 4 });
});

it("the advice has no escapes, and never names the key of another counter", async () => {
  expect((await WAYS.limit?.("key=a%26b"))?.warning).toContain('pass "a&b"');
  expect((await WAYS.limit?.("key=203.0.113.9"))?.warning).toContain("use the middleware");
});

/** Erasing user 42 leaves team 42 alone, with its credits and its usage. */
import { beforeEach, expect, it } from "vitest";
import { MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

const quota = { match: false, limit: 1_000, window: "month", usage: true } as const;
const pages = { match: { path: "/" }, key: ["ip", "path"], limit: 5, window: "1h" } as const;
const rules = { user: quota, team: quota, pages };
const { at, advance, getSite } = deployForEachTest({ rules });
const { code, binding, client, api } = at("LHR");

const buy = (rule: string, amount: number) => code("topUp", rule, "42", amount, { carryOver: true });

beforeEach(async () => {
  await buy("team", 5_000);
  await code("limitAll", { user: { key: "42", cost: 10 }, team: { key: "42", cost: 300 } });
  await advance(2 * MINUTE);
});

async function read(rule: string) {
  await advance(2 * MINUTE);
  const { used, credits, limit } = await code("peek", rule, "42");
  return { used, credits, limit, usage: (await code("usage", rule, "42")).allowed };
}

const ERASED = { used: 0, credits: undefined, limit: 1_000, usage: 0 };
const USER = { ...ERASED, used: 10, usage: 10 };
const TEAM = { used: 300, credits: 5_000, limit: 6_000, usage: 300 };

const WAYS = [
  ["code", (rule: string) => code("forget", rule, "42")],
  ["the service binding", (rule: string) => binding("forget", rule, 42)],
  ["the Node client", (rule: string) => client.forget(rule, "42")],
] as const;

it.each(WAYS)("%s erases one rule's customer, with its credits, override and ban", async (_, forget) => {
  await buy("user", 7);
  await code("override", "user", "42", 50, "forever");
  await code("block", "user", "42", "forever");
  expect(await forget("user")).toMatchObject({ complete: true });

  expect([await read("user"), await read("team")]).toEqual([ERASED, TEAM]);
  expect([await code("listBlocks"), await code("listOverrides")]).toMatchObject([
    { blocks: [] },
    { overrides: [] },
  ]);
  expect(getSite().logs("audit").at(-1)).toMatchObject({ what: "forget", rule: "user", outcome: "done" });
  expect(getSite().logs("audit").at(-1)).not.toHaveProperty("key");
});

it.each(WAYS)("%s refuses an unknown or missing rule, and all rules", async (_, forget) => {
  await buy("team", -5_000);
  expect(await forget("usr")).toMatchObject({ message: expect.stringMatching(/"usr".*user/) });
  expect(await forget(undefined as never)).toMatchObject({ message: expect.stringContaining("rule") });
  expect(await forget("*")).toMatchObject({ message: expect.stringMatching(/rule.*"\*"/) });
  expect(await read("user")).toEqual(USER);
});

it("the route needs a rule", async () => {
  await buy("team", -5_000);
  expect(await api("forget", { key: "42" })).toMatchObject({
    status: 400,
    body: { detail: expect.stringContaining('the name of a rule, or "*" for all rules') },
  });
  expect([await read("user"), await read("team")]).toMatchObject([USER, { used: 300, usage: 300 }]);
});

it("the result says what was found", async () => {
  const found = { rules: ["user"], usage: 1 };
  expect(await code("forget", "user", "42")).toMatchObject({ found, complete: true, unreached: [] });
  expect(await code("forget", "user", "42")).toMatchObject({ found: { usage: 0 }, complete: true });
  expect(await code("forget", "pages", "203.0.113.1")).toMatchObject({
    complete: false,
    unreached: [{ rule: "pages", key: ["ip", "path"] }],
  });
});

it("in code, a user who is named like another key erases only itself", async () => {
  await code("forget", "user", "key=42");
  expect(await read("user")).toEqual(USER);
});

it("code also erases the counters of other windows, and those from before a new secret", async () => {
  await code("limit", "user", "42", { window: "day" });
  await advance(2 * MINUTE);
  const env = {
    KEY_SECRET: "the second secret, which is long enough",
    KEY_SECRET_PREVIOUS: getSite().platform.env.KEY_SECRET,
  };
  await getSite().redeploy({ env });
  expect(await code("forget", "user", "42")).toMatchObject({ complete: true });

  await getSite().redeploy({ env: { KEY_SECRET: env.KEY_SECRET_PREVIOUS } });
  expect(await read("user")).toEqual(ERASED);
  expect(await code("peek", "user", "42", { window: "day" })).toMatchObject({ used: 0 });
});

it("fails while a usage collector is unreachable, and can be repeated", async () => {
  const heal = getSite().network.fail({ to: "collector" });
  expect(await code("forget", "user", "42")).toMatchObject({ code: "unavailable" });
  heal();
  expect(await code("forget", "user", "42")).toMatchObject({ complete: true });
  expect(await read("user")).toEqual(ERASED);
});

const REFUSAL = {
  status: 400,
  body: { detail: expect.stringContaining('paid credits under "team".') },
};

it("under all rules, the route erases nothing until no rule has credits", async () => {
  expect(await api("forget", { rule: "*", key: "42" })).toMatchObject(REFUSAL);
  expect([await read("user"), await read("team")]).toEqual([USER, TEAM]);

  await api("forget", { key: "42", rule: "team" });
  expect(await api("forget", { rule: "*", key: "42" })).toMatchObject({ status: 200 });
  expect([await read("user"), await read("team")]).toEqual([ERASED, ERASED]);
});

it("credits that a reservation holds are protected too, but spent ones are not", async () => {
  const { receipt } = await code("reserve", "team", "42", { cost: 5_700 });
  expect(await api("forget", { rule: "*", key: "42" })).toMatchObject(REFUSAL);
  await code("settle", receipt);
  expect(await api("forget", { rule: "*", key: "42" })).toMatchObject({ status: 200 });
});

it("the credits of a removed rule are protected, and can be erased by its name", async () => {
  await getSite().redeploy({ rules: { user: quota } });
  await api("forget", { key: "42", rule: "user" });
  expect(await api("forget", { rule: "*", key: "42" })).toMatchObject(REFUSAL);
  expect(await api("forget", { key: "42", rule: "team" })).toMatchObject({
    body: { found: { rules: ["team"] } },
  });
  expect(await api("forget", { rule: "*", key: "42" })).toMatchObject({ status: 200 });
});

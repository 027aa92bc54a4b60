/** Reservations with an idempotency key. A Workflow runs a step again if a deployment ends it before its result is stored. */
import { describe, expect, it } from "vitest";
import { DAY, HOUR, MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { ADMIN_TOKEN, deployForEachTest, POPS } from "../support/front-ends.ts";

const [FIRST, SECOND_SECRET] = ["first-0123456789abcdef0123456789", "second-0123456789abcdef0123456789"];
const rules = {
  minutes: { match: false, limit: 100, limits: { pro: 1_000 }, window: "month", usage: true },
  prepaid: { match: false, limit: 0, window: "month", usage: true },
  turns: { match: false, limit: 100, window: "10m" },
  jobs: { match: false, limit: 2, algorithm: "concurrent", hold_max: "1h", usage: true },
} satisfies Rules;

const { at, advance, getSite } = deployForEachTest({ rules, env: { KEY_SECRET: FIRST } });
const { code, api } = at("LHR");
const { binding } = at("ORD");
const { client } = at("NRT");

const JOB = { cost: 60, hold: "1h", idempotencyKey: "job" };
const REQUEST = { rule: "minutes", key: "ann", cost: 60 };
const reserve = (options: object = {}, rule = "minutes") =>
  code("reserve", rule, "ann", { ...JOB, ...options });
const reserveAll = (options: object = {}) =>
  code(
    "reserveAll",
    { minutes: { key: "ann", cost: 60 }, jobs: "ann" },
    { idempotencyKey: "job", ...options },
  );
const getUsed = async (rule = "minutes"): Promise<number> => (await code("peek", rule, "ann")).used;

it("a step that runs twice costs what the job settles", async () => {
  await code("topUp", "prepaid", "ann", 200, { carryOver: true });
  await reserve({ wait: "5m" }, "prepaid");
  await getSite().redeploy();
  await code("settle", (await reserve({ wait: "5m" }, "prepaid")).receipt, 30);

  await advance(2 * HOUR);
  expect(await code("peek", "prepaid", "ann")).toMatchObject({ credits: 170 });
  expect(await code("usage", "prepaid", "ann")).toMatchObject({ allowed: 30 });
});

it.each(
  Object.entries({
    code: () => reserve(),
    reserveAll: () => reserveAll(),
    binding: () => binding("acquire", { ...REQUEST, idempotencyKey: "job" }),
    "a ticket of the caller": () =>
      client.acquire({ ...REQUEST, ticket: "7".repeat(16), idempotencyKey: "job" }),
    "the client, under two rules": () =>
      client.acquire({ all: [REQUEST, { rule: "jobs", key: "ann" }], idempotencyKey: "job" }),
    "the header": async () =>
      (
        await api("acquire", REQUEST, {
          headers: { Authorization: `Bearer ${ADMIN_TOKEN}`, "Idempotency-Key": "job" },
        })
      ).body.decision,
  }),
)("%s: a repeat gets the first receipt, before and after the settlement", async (_, send) => {
  const { receipt, ...first } = await send();
  expect(first).toMatchObject({ success: true, duplicate: false });
  expect(await send()).toMatchObject({ success: true, duplicate: true, receipt });
  expect(await getUsed()).toBe(60);

  await code("settle", receipt);
  await getSite().resetObjects();
  expect(await send()).toMatchObject({ success: true, duplicate: true, receipt });
  expect([await code("settle", receipt, 0), await getUsed(), await getUsed("jobs")]).toEqual([false, 60, 0]);
  expect(await send()).toMatchObject({ duplicate: true });
});

it("another key, another client and a charge with the same key are counted", async () => {
  await reserve({ cost: 10 });
  expect(await reserve({ cost: 10, idempotencyKey: "other" })).toMatchObject({ duplicate: false, used: 20 });
  expect(await code("reserve", "minutes", "bob", JOB)).toMatchObject({ duplicate: false, used: 60 });
  expect(await code("charge", "minutes", "ann", 5, { idempotencyKey: "job" })).toMatchObject({ used: 25 });
});

it("a rejection frees the key", async () => {
  expect(await reserve({ cost: 500 })).toMatchObject({ success: false, duplicate: false });
  expect(await reserve({ cost: 500, plan: "pro" })).toMatchObject({ success: true, duplicate: false });
});

it.each([
  ["at once", async () => {}],
  ["after the hold", () => advance(2 * HOUR)],
  ["after a reset", () => code("reset", "minutes", "ann")],
])("a cancellation %s frees the key, and its repeat leaves the next reservation alone", async (_, wait) => {
  const { receipt } = await reserve();
  await wait();
  await code("settle", receipt, 0);

  expect(await reserve()).toMatchObject({ duplicate: false, used: 60 });
  await code("settle", receipt, 0);
  expect(await reserve()).toMatchObject({ duplicate: true, used: 60 });
});

it("a repeat with another plan or cost, or after the hold, changes nothing", async () => {
  const { receipt } = await reserve({ plan: "pro" });
  await advance(2 * HOUR);
  expect(await reserve({ cost: 5_000 })).toMatchObject({ success: true, receipt, limit: 100, used: 60 });
  expect(await code("unban", "minutes", "ann")).toMatchObject({ limit: 1_000, used: 60 });
});

it("a repeat does not bring back an outdated limit from code", async () => {
  await reserve({ limit: 500 });
  await code("limit", "minutes", "ann", { limit: 200 });
  expect(await reserve({ limit: 500 })).toMatchObject({ duplicate: true, limit: 500 });
  expect(await code("unban", "minutes", "ann")).toMatchObject({ limit: 200 });
});

it("parallel calls with one key reserve once, also if they wait", async () => {
  await code("limit", "turns", "ann", { cost: 100 });
  const results = await Promise.all(
    POPS.map((pop) => at(pop).code("reserve", "turns", "ann", { ...JOB, cost: 10, wait: "15m" })),
  );
  expect(results.filter(({ duplicate }) => !duplicate)).toHaveLength(1);
  expect(new Set(results.map(({ receipt }) => receipt))).toEqual(new Set([expect.any(String)]));
  await advance(30 * MINUTE);
  expect(await getUsed("turns")).toBe(10);
});

it("a lost reply is no duplicate, and a call that has failed can be repeated", async () => {
  await reserve({ cost: 1, idempotencyKey: "first" });
  const [to] = getSite().objects("owner");
  let heal = getSite().network.loseReplies({ to: to as NonNullable<typeof to> });
  const pending = reserve({ cost: 10, idempotencyKey: "second" });
  await advance(SECOND);
  heal();
  expect(await pending).toMatchObject({ duplicate: false, used: 11 });

  heal = getSite().network.loseReplies({ to: to as NonNullable<typeof to> });
  expect(await reserve()).toMatchObject({ message: expect.stringMatching(/can be repeated$/) });
  heal();
  await advance(MINUTE);
  expect(await reserve()).toMatchObject({ duplicate: true, used: 71 });
});

it("a repeated concurrency slot is recorded once", async () => {
  await reserve({ cost: 1 }, "jobs");
  await code("settle", (await reserve({ cost: 1 }, "jobs")).receipt);
  await advance(2 * HOUR);
  expect(await code("usage", "jobs", "ann")).toMatchObject({ allowed: 1 });
});

describe.each([
  ["a new secret", "minutes", {}, { KEY_SECRET: SECOND_SECRET, KEY_SECRET_PREVIOUS: FIRST }],
  ["an edit of owners", "minutes", { owners: 64 }, {}],
  ["an edit of the window", "minutes", { window: "day" }, {}],
  ["an edit of a short window", "turns", { window: "5m" }, {}],
] as const)("after %s", (_, rule, edit, env) => {
  const change = async () => {
    await advance(MINUTE);
    await getSite().redeploy({ rules: { ...rules, [rule]: { ...rules[rule], ...edit } }, env });
  };

  it("a repeat gets the first receipt, which settles", async () => {
    const { receipt } = await reserve({}, rule);
    await change();
    expect(await reserve({}, rule)).toMatchObject({ duplicate: true, receipt });
    expect(await code("settle", receipt, 30)).toBe(true);
    await advance(30 * DAY);
    expect(await reserve({}, rule)).toMatchObject({ duplicate: true, receipt });
  });

  it("a cancellation frees the key", async () => {
    const { receipt } = await reserve({}, rule);
    await change();
    await reserve({}, rule);
    await code("settle", receipt, 0);
    expect(await reserve({}, rule)).toMatchObject({ duplicate: false, used: 60 });
  });

  it("a repeat fails while the earlier owner is unreachable", async () => {
    await reserve({}, rule);
    const [to] = getSite().objects("owner");
    await change();
    getSite().network.cut({ to: to as NonNullable<typeof to> });
    expect(await reserve({}, rule)).toMatchObject({ code: "unavailable" });
  });
});

it("a key is deleted after six weeks, or by an erasure", async () => {
  await code("settle", (await reserve({}, "turns")).receipt);
  await advance(35 * DAY);
  expect(await reserve({}, "turns")).toMatchObject({ duplicate: true });
  await advance(7 * DAY);
  expect(await reserve({}, "turns")).toMatchObject({ duplicate: false });
  await code("forget", "turns", "ann");
  expect(await reserve({}, "turns")).toMatchObject({ duplicate: false });
});

it.each([{}, { wait: "1s" }])(
  "a job that was settled with 0 under one rule reserves nothing again (%j)",
  async (options) => {
    await code("settle", (await reserveAll()).receipt, { jobs: 1, minutes: 0 });
    expect(await reserveAll(options)).toMatchObject({ success: true, duplicate: true });
    expect([await getUsed(), await getUsed("jobs")]).toEqual([0, 0]);
  },
);

it("a repeat that cannot reach one owner cancels nothing under the other rule", async () => {
  await code("settle", (await code("reserve", "jobs", "ann")).receipt);
  const [to] = getSite().objects("owner");
  await reserveAll();
  getSite().network.cut({ to: to as NonNullable<typeof to> });
  expect(await reserveAll()).toMatchObject({ code: "unavailable" });
  expect(await getUsed()).toBe(60);
});

it.each(["", 7, "k".repeat(256)])("refuses the key %j", async (idempotencyKey) => {
  const message = expect.stringMatching(/^idempotencyKey: expected a string of 1 to 255 characters/);
  expect(await reserve({ idempotencyKey })).toMatchObject({ message });
  expect(await reserveAll({ idempotencyKey })).toMatchObject({ message });
  expect(await binding("acquire", { ...REQUEST, idempotencyKey })).toMatchObject({ message });
});

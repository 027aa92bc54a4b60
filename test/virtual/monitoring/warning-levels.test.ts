/** Each level of `warn_at` is announced once, and again only after more quota has put the customer below it. */
import { beforeEach, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { DAY, HOUR, MINUTE } from "../support/deployment.ts";
import { deployForEachTest } from "../support/front-ends.ts";

let warnings: QuotaWarning[];
let isQueueDown: boolean;
beforeEach(() => {
  warnings = [];
  isQueueDown = false;
});

async function send(warning: QuotaWarning): Promise<void> {
  if (isQueueDown) {
    throw new Error("the queue is down");
  }
  warnings.push(warning);
}

const api = { match: false, limit: 1_000, limits: { plus: 1_100, pro: 10_000 }, window: "month" } as const;
const { at, advance, getSite } = deployForEachTest({
  rules: {
    api: { ...api, warn_at: [0.8, 1] },
    unsorted: { ...api, warn_at: [1, 0.5, 0.8, 0.5] },
    member: { match: false, limit: 900, window: "month" },
  },
  env: { WARN_QUEUE: { send } },
});
const { code, binding, client } = at("LHR");

const spend = (cost: number, plan?: string) => code("limit", "api", "acme", { cost, plan });

/** Returns the warnings since the last call. It restarts the owner, which has to remember them. */
async function takeWarnings(): Promise<string[]> {
  await advance(HOUR);
  getSite().resetObjects("owner");
  return warnings.splice(0).map(({ level, used, limit }) => `${level}: ${used} of ${limit}`);
}

it("announces each level once in each period", async () => {
  for (const _ of [1, 2]) {
    for (const [cost, expected] of [
      [799, []],
      [1, ["0.8: 800 of 1000"]],
      [199, []],
      [1, ["1: 1000 of 1000"]],
      [1, []],
    ] as const) {
      await spend(cost);
      expect(await takeWarnings()).toEqual(expected);
    }
    await advance(31 * DAY);
  }
});

it("delivers all levels that one request has passed after an outage, also from an unsorted list", async () => {
  isQueueDown = true;
  await code("limit", "unsorted", "acme", { cost: 1_000 });
  await advance(MINUTE);
  isQueueDown = false;
  await advance(HOUR);

  expect(warnings.map(({ level }) => level).sort()).toEqual([0.5, 0.8, 1]);
  expect(new Set(warnings.map(({ id }) => id)).size).toBe(3);
});

it.each([
  ["a top-up", () => code("topUp", "api", "acme", 9_000), 7_000, undefined, "8000 of 10000"],
  [
    "credits",
    () => code("topUp", "api", "acme", 9_000, { carryOver: true }),
    7_000,
    undefined,
    "8000 of 10000",
  ],
  [
    "an override",
    () => code("override", "api", "acme", 10_000, "forever"),
    7_000,
    undefined,
    "8000 of 10000",
  ],
  ["a reset", () => code("reset", "api", "acme"), 800, undefined, "800 of 1000"],
  ["an upgrade", async () => {}, 7_000, "pro", "8000 of 10000"],
])("announces both levels again after %s", async (_, addQuota, cost, plan, expected) => {
  await spend(1_000);
  expect(await takeWarnings()).toHaveLength(2);
  await addQuota();
  expect(await takeWarnings()).toEqual([]);

  const { remaining } = await spend(cost, plan);
  expect(await takeWarnings()).toEqual([`0.8: ${expected}`]);
  await spend(remaining, plan);
  expect(await takeWarnings()).toEqual([expect.stringMatching(/^1: /)]);
});

it("does not repeat a level that an upgrade has left the customer above", async () => {
  await spend(800);
  await spend(150);
  await takeWarnings();
  await spend(10, "plus");
  expect(await takeWarnings()).toEqual([]);
});

it.each([
  ["limit", () => spend(70)],
  ["limitAll", () => code("limitAll", { member: "ann", api: { key: "acme", cost: 70 } })],
  ["reserve", () => code("reserve", "api", "acme", { cost: 70 })],
  ["the service binding", () => binding("limit", { rule: "api", key: "acme", cost: 70 })],
  ["the Node client", () => client.limit({ rule: "api", key: "acme", cost: 70 })],
])("announces the level 1 at the first rejection in %s", async (_, call) => {
  await spend(980);
  await takeWarnings();
  expect(await call()).toMatchObject({ success: false });
  expect(await takeWarnings()).toEqual(["1: 980 of 1000"]);

  await call();
  await spend(20);
  expect(await takeWarnings()).toEqual([]);
});

it("takes no peek, oversized cost, reserved quota or ban for a quota that has run out", async () => {
  await spend(500);
  const results = [await code("peek", "api", "acme", { cost: 600 }), await spend(5_000)];
  const reservation = await code("reserve", "api", "acme", { cost: 500 });
  results.push(await spend(100));
  await code("settle", reservation.receipt, 0);
  await code("block", "api", "acme", "1h");
  results.push(await code("reserve", "api", "acme", { cost: 600 }));

  expect(results.map(({ success }) => success)).toEqual([false, false, false, false]);
  expect(await takeWarnings()).toEqual([]);
});

it.each([
  [900, ["0.8: 900 of 1000"]],
  [901, []],
])("limitAll with a cost of %i warns only if the other rule allows it", async (cost, expected) => {
  await code("limitAll", { api: { key: "acme", cost }, member: { key: "ann", cost } });
  expect(await takeWarnings()).toEqual(expected);
});

it.each([
  ["refunds", () => code("refund", "api", "acme", { cost: 5 })],
  ["alternating plans", () => spend(1, "pro")],
])("%s around a level cause one warning", async (_, fallBelow) => {
  await spend(797);
  for (let round = 0; round < 20; round += 1) {
    await spend(5);
    await fallBelow();
    await advance(MINUTE);
  }
  expect(await takeWarnings()).toEqual(["0.8: 802 of 1000"]);
});

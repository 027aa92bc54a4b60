/** Each level of `warn_remaining` is sent once, and again only after a purchase, or after new quota has put the customer above it. */
import { beforeEach, describe, expect, it } from "vitest";
import type { QuotaWarning } from "../../../presets/library.ts";
import { DAY, HOUR, MINUTE, SECOND } from "../support/deployment.ts";
import { deployForEachTest, POPS } from "../support/front-ends.ts";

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

const api = {
  limit: 1_000,
  limits: { prepaid: 0, small: 50, pro: 2_000 },
  window: "month",
  warn_remaining: 100,
} as const;
const { at, advance, getSite, deployEmpty } = deployForEachTest({
  rules: { api },
  env: { WARN_QUEUE: { send } },
  start: "2027-03-10T10:00Z",
});
const { code, binding, client } = at("LHR");

const spend = (cost: number, plan?: string) => code("limit", "api", "acme", { cost, plan });
const buy = (amount: number, options = {}) =>
  code("topUp", "api", "acme", amount, { carryOver: true, ...options });
const deployRule = (fields: object) => deployEmpty({ rules: { api: { ...api, ...fields } } });

/** Returns the remaining quota in each warning since the last call. It restarts the owner, which has to remember them. */
async function takeWarnings(): Promise<unknown[]> {
  await advance(MINUTE);
  getSite().resetObjects("owner");
  return warnings.splice(0).map(({ remaining }) => remaining);
}

it("sends each level once in each period", async () => {
  await deployRule({ warn_remaining: [0, 100, 100] });
  for (const _ of [1, 2]) {
    for (const [cost, expected] of [
      [899, []],
      [1, [100]],
      [99, []],
      [1, [0]],
      [1, []],
    ] as const) {
      await spend(cost);
      expect(await takeWarnings()).toEqual(expected);
    }
    await advance(31 * DAY);
  }
});

it("retries a level beside the same number in warn_at, and says which is which", async () => {
  await deployRule({ warn_remaining: 1, warn_at: 1 });
  isQueueDown = true;
  await spend(1_000);
  await advance(MINUTE);
  isQueueDown = false;
  await advance(HOUR);

  const common = { rule: "api", level: 1, used: 1_000, limit: 1_000 };
  expect(warnings).toMatchObject([common, { ...common, kind: "warn_remaining", remaining: 0 }]);
  expect(warnings[0]).not.toHaveProperty("kind");
  expect(warnings[0]?.id).not.toBe(warnings[1]?.id);
});

it("counts the plan's quota and credits together", async () => {
  await buy(500);
  await spend(1_399);
  expect(await takeWarnings()).toEqual([]);
  await spend(2);
  expect(await takeWarnings()).toEqual([99]);
});

it("warns about a prepaid balance once for each purchase, when it has fallen since", async () => {
  const plan = "prepaid";
  await buy(1_000, { plan });
  await spend(850, plan);
  expect(await takeWarnings()).toEqual([]);
  await spend(60, plan);
  await spend(10, plan);
  expect(await takeWarnings()).toEqual([90]);

  await advance(31 * DAY);
  await spend(10, plan);
  await buy(30, { plan });
  await code("peek", "api", "acme");
  expect(await takeWarnings()).toEqual([]);
  await spend(10, plan);
  await spend(10, plan);
  expect(await takeWarnings()).toEqual([90]);
});

it.each([
  ["that one more purchase would pay for", 700, [600]],
  ["above the last purchase", 1_001, []],
])("a rejected cost %s", async (_, cost, expected) => {
  await buy(1_000, { plan: "prepaid" });
  await spend(400, "prepaid");
  await spend(cost, "prepaid");
  expect(await takeWarnings()).toEqual(expected);
  await spend(cost, "prepaid");
  await spend(550, "prepaid");
  expect(await takeWarnings()).toEqual(expected.length > 0 ? [] : [50]);
});

it("a top-up causes no loop of purchases beside requests under a limit of 0", async () => {
  await buy(10, { plan: "prepaid" });
  await spend(1, "prepaid");
  expect(await takeWarnings()).toEqual([9]);
  await code("topUp", "api", "acme", 500, { plan: "pro" });
  await spend(1, "prepaid");
  expect(await takeWarnings()).toEqual([]);
});

it("a set count does not silence the warning that a small purchase has rearmed", async () => {
  await buy(80, { plan: "prepaid" });
  await code("setCount", "api", "acme", 0, { plan: "prepaid" });
  expect(await takeWarnings()).toEqual([]);
  await spend(1, "prepaid");
  expect(await takeWarnings()).toEqual([79]);
});

it("a small first purchase is warned about after it has followed the customer's requests", async () => {
  await deployEmpty({
    rules: { api: { limit: 0, window: "month", key: ["header:x-api-key"], warn_remaining: 100 } },
  });
  await buy(80);
  expect(await spend(1)).toMatchObject({ credits: 79 });
  expect(await takeWarnings()).toEqual([79]);
});

it("a plan whose whole quota is below the level does not use it up for other plans", async () => {
  await spend(1, "pro");
  await spend(1, "small");
  await spend(948);
  expect(await takeWarnings()).toEqual([50]);
});

it.each(["prepaid", "small"])(
  "sends nothing about a %s customer that was never above the level",
  async (plan) => {
    await spend(50, plan);
    await advance(31 * DAY);
    await spend(50, plan);
    expect(await takeWarnings()).toEqual([]);
  },
);

it.each([
  ["limitAll", () => code("limitAll", { api: { key: "acme", cost: 950 } })],
  ["charge", () => code("charge", "api", "acme", 950)],
  ["the service binding", () => binding("limit", { rule: "api", key: "acme", cost: 950 })],
  ["the Node client", () => client.limit({ rule: "api", key: "acme", cost: 950 })],
])("warns after %s", async (_, call) => {
  await call();
  expect(await takeWarnings()).toEqual([50]);
});

it.each([
  ["a top-up", () => code("topUp", "api", "acme", 500), undefined],
  ["credits", () => buy(500), undefined],
  ["an override", () => code("override", "api", "acme", 1_500, "forever"), undefined],
  ["a reset", () => code("reset", "api", "acme"), undefined],
  ["an upgrade", async () => {}, "pro"],
])("warns again after %s", async (_, addQuota, plan) => {
  await spend(950);
  expect(await takeWarnings()).toEqual([50]);
  await addQuota();
  const { remaining } = await spend(1, plan);
  expect(await takeWarnings()).toEqual([]);
  await spend(remaining - 100, plan);
  expect(await takeWarnings()).toEqual([100]);
});

it.each([
  ["a refund", () => code("refund", "api", "acme", { cost: 200 })],
  [
    "a refund and a repeated purchase",
    async () => {
      await code("refund", "api", "acme", { cost: 200 });
      await buy(10, { idempotencyKey: "payment" });
    },
  ],
  ["a request under a higher plan", () => spend(1, "pro")],
])("does not warn again after %s", async (_, putAbove) => {
  await buy(10, { idempotencyKey: "payment" });
  await spend(950);
  expect(await takeWarnings()).toEqual([60]);
  for (const _ of [1, 2]) {
    await putAbove();
    await spend((await code("peek", "api", "acme", { limit: 1_000 })).remaining - 10);
    expect(await takeWarnings()).toEqual([]);
  }
});

it("warns after a downgrade, and once more under the higher plan", async () => {
  await spend(950, "pro");
  await spend(1);
  expect(await takeWarnings()).toEqual([49]);
  await spend(1, "pro");
  await spend(1_000, "pro");
  expect(await takeWarnings()).toEqual([48]);
  await spend(1);
  await spend(1, "pro");
  expect(await takeWarnings()).toEqual([]);
});

it("a higher plan sends all levels that it was above", async () => {
  await deployRule({ warn_remaining: [100, 10] });
  await spend(1, "pro");
  await spend(44, "small");
  expect(await takeWarnings()).toEqual([5]);

  await spend(1_950, "pro");
  await advance(MINUTE);
  expect(warnings.map(({ level }) => level)).toEqual([100, 10]);
});

it.each([
  ["a trial that never refills", "forever", "trial", undefined, 31 * DAY],
  ["a monthly plan", "day", undefined, "trial", DAY],
])(
  "a warning under %s does not silence a plan with a shorter window",
  async (_, window, first, next, pauseMs) => {
    await deployRule({ limits: { trial: { limit: 1_000, window } }, warn_at: 0.8 });
    await spend(1_000, first);
    expect(await takeWarnings()).toHaveLength(2);
    for (let period = 0; period < 2; period += 1) {
      await advance(pauseMs);
      await spend(1_000, next);
      expect(await takeWarnings()).toHaveLength(2);
    }
  },
);

it("counts reserved quota as left until it is settled", async () => {
  const first = await code("reserve", "api", "acme", { cost: 1_000 });
  await code("settle", first.receipt, 10);
  const second = await code("reserve", "api", "acme", { cost: 990 });
  await advance(SECOND);
  expect(warnings).toEqual([]);
  await code("settle", second.receipt, 900);
  expect(await takeWarnings()).toEqual([90]);
});

it.each([
  [950, [50]],
  [951, []],
])("limitAll with a cost of %i warns only if the other rule allows it", async (cost, expected) => {
  await deployEmpty({ rules: { api, member: { match: { path: "/" }, limit: 950, window: "month" } } });
  await code("limitAll", { api: { key: "acme", cost }, member: { key: "ann", cost } });
  expect(await takeWarnings()).toEqual(expected);
});

it("takes no suspension, ban or set count for a fall", async () => {
  await spend(1);
  await code("override", "api", "acme", 0, "10s");
  await code("block", "api", "acme", "10s");
  await spend(1);
  await advance(MINUTE);
  await code("setCount", "api", "acme", 950);
  await spend(1);
  expect(await takeWarnings()).toEqual([]);
});

it("warns about a prepaid customer's expired credits at the first rejection", async () => {
  await buy(500, { plan: "prepaid", expiresAt: getSite().now + DAY });
  await advance(10 * DAY);
  expect(await at("ORD").code("limit", "api", "acme", { plan: "prepaid" })).toMatchObject({ success: false });
  expect(await takeWarnings()).toEqual([0]);
});

it("warns about expired credits at the next request", async () => {
  await buy(500, { plan: "small", expiresAt: new Date(getSite().now + DAY) });
  await advance(2 * DAY);
  await spend(1, "small");
  expect(await takeWarnings()).toEqual([49]);
});

it.each([{}, { algorithm: "token-bucket" }])(
  "warns at most once in a window of an hour: %j",
  async (fields) => {
    await deployRule({ ...fields, window: "1h" });
    for (const _ of [1, 2]) {
      await spend(950);
      expect(await takeWarnings()).toEqual([50]);
      await code("refund", "api", "acme", { cost: 500 });
      await spend(500);
      expect(await takeWarnings()).toEqual([]);
      await advance(2 * HOUR);
    }
  },
);

describe("with plans that have their own windows", () => {
  const limits = { free: { limit: 3, window: "day" }, trial: { limit: 500, window: "forever" }, pro: 2_000 };
  beforeEach(() => deployRule({ limits, warn_remaining: [100, 1] }));

  it("warns about a daily plan every day", async () => {
    for (const _ of [1, 2]) {
      await spend(2, "free");
      await spend(1, "free");
      expect(await takeWarnings()).toEqual([1]);
      await advance(DAY);
    }
  });

  it("a request with an outdated daily plan neither sends nor uses up a level above that plan's quota", async () => {
    await spend(300, "pro");
    await advance(DAY);
    await spend(1, "free");
    expect(await takeWarnings()).toEqual([]);
    await spend(1_599, "pro");
    expect(await takeWarnings()).toEqual([100]);
  });

  it("warns about a downgrade in a month that a higher plan has begun", async () => {
    await spend(1_900, "pro");
    expect(await takeWarnings()).toEqual([100]);
    await advance(31 * DAY);
    await spend(950, "pro");
    await spend(1);
    expect(await takeWarnings()).toEqual([49]);
  });

  it("sends no such level after a lasting downgrade either", async () => {
    await spend(300, "pro");
    for (const days of [1, 31]) {
      await advance(days * DAY);
      await spend(1, "free");
    }
    expect(await takeWarnings()).toEqual([]);
  });

  it("a return to the monthly plan rearms nothing, also on later days", async () => {
    await buy(100, { plan: "pro" });
    await spend(2_000, "pro");
    expect(await takeWarnings()).toEqual([100]);
    for (const _ of [1, 2]) {
      await advance(DAY);
      await spend(1, "free");
      await spend(1, "pro");
      expect(await takeWarnings()).toEqual([]);
    }
  });

  it("a return to the trial rearms nothing, also in later months", async () => {
    await spend(450, "trial");
    expect(await takeWarnings()).toEqual([50]);
    for (const _ of [1, 2]) {
      await spend(1, "pro");
      await advance(31 * DAY);
      await spend(1, "trial");
      expect(await takeWarnings()).toEqual([]);
    }
  });
});

it('under the window "forever", only a purchase or a higher limit rearms a level', async () => {
  await deployRule({ window: "forever" });
  await spend(950);
  expect(await takeWarnings()).toEqual([50]);
  await code("refund", "api", "acme", { cost: 200 });
  await advance(400 * DAY);
  await spend(200);
  expect(await takeWarnings()).toEqual([]);

  await buy(500);
  await spend(460);
  expect(await takeWarnings()).toEqual([90]);
  await spend(1_000, "pro");
  expect(await takeWarnings()).toEqual([90]);
});

describe("with leases", () => {
  /** Sends requests quickly enough for leases, and returns how many calls the owner got. */
  async function sendQuickly(count: number, pops: readonly string[]): Promise<number> {
    const before = getSite().network.calls({ to: "owner" }).length;
    for (let sent = 0; sent < count; sent += 1) {
      await at(pops[sent % pops.length] as string).code("limit", "api", "acme");
      await advance(5);
    }
    return getSite().network.calls({ to: "owner" }).length - before;
  }

  it.each([[["LHR"]], [POPS]])("warns at the request that reaches the level, in %j", async (pops) => {
    await deployRule({ limit: 10_000, warn_remaining: 9_500 });
    expect(await sendQuickly(499, pops)).toBeLessThan(250);
    expect(warnings).toEqual([]);
    await sendQuickly(1, pops);
    // An isolate would report a spent lease soon afterwards, but only if it still runs.
    getSite().evictIsolates();
    await advance(2 * SECOND);
    expect(warnings).toMatchObject([{ level: 9_500 }]);
  });

  it("does not wait for the report of an evicted isolate", async () => {
    await deployRule({ limit: 10_000, warn_remaining: 5_000 });
    await sendQuickly(100, ["LHR"]);
    getSite().evictIsolates();
    await code("limit", "api", "acme", { cost: 4_900 });
    await advance(5 * SECOND);
    expect(warnings).toMatchObject([{ remaining: (await code("peek", "api", "acme")).remaining }]);
  });

  it.each([
    ["a request", (cost: number) => at("NRT").code("limit", "api", "acme", { cost })],
    ["a charge", (cost: number) => at("NRT").code("charge", "api", "acme", cost)],
  ])("finds the usage that a lease hides from %s elsewhere", async (_, use) => {
    for (const [cost, expected] of [
      [4_899, []],
      [4_900, [{ remaining: 5_000 }]],
    ] as const) {
      await deployRule({ limit: 10_000, warn_remaining: 5_000 });
      expect(await sendQuickly(100, ["LHR"])).toBeLessThan(50);
      await use(cost);
      await advance(2 * SECOND);
      expect(warnings).toMatchObject(expected);
    }
  });
});

describe.each([
  ["owners", { owners: 4 }],
  ["time_zone", { time_zone: "Asia/Tokyo" }],
  ["window", { window: "week" }],
])("after an edit of %s has moved the account", (_, edit) => {
  it.each([
    [850, [90]],
    [920, []],
  ])("a customer who has spent %i of 1000 credits is warned once", async (spent, expected) => {
    await buy(1_000, { plan: "prepaid" });
    await spend(spent, "prepaid");
    expect(await takeWarnings()).toHaveLength(1 - expected.length);

    await getSite().redeploy({ rules: { api: { ...api, ...edit } as never } });
    await advance(MINUTE);
    expect(await spend(60, "prepaid")).toMatchObject({ remaining: 940 - spent });
    expect(await takeWarnings()).toEqual(expected);
  });
});

it("a rule that gets the field warns about a customer who has already fallen in this period", async () => {
  await deployRule({ warn_remaining: undefined });
  await spend(950);
  await getSite().redeploy({ rules: { api } });
  await spend(1);
  expect(await takeWarnings()).toEqual([49]);
});

it("an upgrade does not rearm a level that an expired reservation keeps the customer below", async () => {
  await spend(950);
  await code("reserve", "api", "acme", { cost: 50, hold: "1m" });
  await advance(HOUR);
  expect(await takeWarnings()).toEqual([50]);

  await code("limit", "api", "acme", { limit: 1_060 });
  expect(await takeWarnings()).toEqual([]);
});

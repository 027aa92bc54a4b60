/** Reservations under several rules, through every entry point. */
import { describe, expect, it } from "vitest";
import { MINUTE, type Rules, SECOND } from "../support/deployment.ts";
import { deployForEachTest, POPS } from "../support/front-ends.ts";

const COUNT_TOKEN = "the count token of this test, which is long";

const rules: Rules = {
  requests: { match: { path: "/**" }, limit: 5, window: "month", usage: true },
  tokens: { limit: 1_000, window: "month", usage: true },
  turns: { limit: 1, window: "5m" },
  jobs: { limit: 1, algorithm: "concurrent", hold_max: "1h" },
};

const { at, advance, getSite, deployEmpty } = deployForEachTest({
  rules,
  env: { COUNT_TOKEN, COUNT_TOKEN_RULES: "requests" },
});
const { code, api } = at("LHR");
const { binding } = at("ORD");
const { client } = at("NRT");

const createKeys = (cost: unknown) => ({ tokens: { key: "ann", cost }, requests: "ann" });
const listRequests = (cost: number) => [
  { rule: "tokens", key: "ann", cost },
  { rule: "requests", key: "ann" },
];

async function getRemaining(names = ["requests", "tokens"]): Promise<number[]> {
  const results = await Promise.all(names.map((rule) => code("peek", rule, "ann")));
  return results.map(({ remaining }) => remaining);
}

interface EntryPoint {
  reserve(cost: number): Promise<object>;
  settle(receipt: string, costs: Record<string, number> | number): Promise<boolean>;
}

const ENTRY_POINTS: Record<string, EntryPoint> = {
  code: {
    reserve: (cost) => code("reserveAll", createKeys(cost)),
    settle: (receipt, costs) => code("settle", receipt, costs),
  },
  binding: {
    reserve: (cost) => binding("acquire", { all: listRequests(cost) }),
    settle: async (receipt, costs) =>
      (await binding("settle", typeof costs === "number" ? { receipt, cost: costs } : { receipt, costs }))
        .found,
  },
  client: {
    reserve: (cost) => client.acquire({ all: listRequests(cost), holdMs: MINUTE }),
    settle: async (receipt, costs) => Reflect.get(await client.settle(receipt, costs), "isFound"),
  },
};

describe.each(Object.entries(ENTRY_POINTS))("through the %s", (_, { reserve, settle }) => {
  const takeReceipt = async (cost: number): Promise<string> => Reflect.get(await reserve(cost), "receipt");

  it("holds both costs, and settles and bills each rule's own cost once", async () => {
    const reservation = await reserve(400);
    expect(reservation).toMatchObject({ success: true, rule: "requests", remaining: 4, quotas: [{}, {}] });
    expect(await getRemaining()).toEqual([4, 600]);

    const receipt = Reflect.get(reservation, "receipt");
    expect([await settle(receipt, { tokens: 150 }), await settle(receipt, { tokens: 900 })]).toEqual([
      true,
      false,
    ]);

    await advance(MINUTE);
    expect(await getRemaining()).toEqual([4, 850]);
    expect(await code("usage", "requests", "ann")).toMatchObject({ allowed: 1 });
    expect(await code("usage", "tokens", "ann")).toMatchObject({ allowed: 150 });
  });

  it("holds nothing after a rejection or a cancellation", async () => {
    const receipt = await takeReceipt(700);
    const rejected = await reserve(700);
    expect(rejected).toMatchObject({ success: false, rule: "tokens", reason: "limit", remaining: 300 });
    expect(Reflect.get(rejected, "receipt")).toBeUndefined();
    expect(await getRemaining()).toEqual([4, 300]);

    await settle(receipt, 0);
    await advance(10 * MINUTE);
    expect(await getRemaining()).toEqual([5, 1_000]);
  });

  it.each([7, { token: 7 }, { requests: 2, tokens: -1 }, { tokens: 1e14 }])(
    "settles no rule with the costs %j",
    async (costs) => {
      const receipt = await takeReceipt(400);
      expect(await settle(receipt, costs)).not.toBe(true);
      await settle(receipt, { requests: 0, tokens: 0.5 });
      expect(await getRemaining()).toEqual([5, 999]);
    },
  );
});

it("the reservation's methods settle and cancel it, and a copy of it has the receipt", async () => {
  const results = await getSite()
    .startIsolate()
    .run(async (worker) => {
      const { limiter } = worker as { limiter: { reserveAll: typeof code } };
      const [first, second] = [
        await limiter.reserveAll(createKeys(400)),
        await limiter.reserveAll(createKeys(400)),
      ];
      return [await first.settle({ tokens: 10 }), await second.cancel(), structuredClone(first).receipt];
    });
  expect(results).toEqual([true, true, expect.stringMatching(/^tokens:.*,requests:/)]);
  expect(await getRemaining()).toEqual([4, 990]);
});

it("parallel callers get the whole quota, in whichever order they name the rules", async () => {
  const results = await Promise.all(
    Array.from({ length: 20 }, (_, index) => {
      const entries = Object.entries(createKeys(200));
      const keys = Object.fromEntries(index % 2 === 0 ? entries : entries.reverse());
      return at(POPS[index % POPS.length] as string).code("reserveAll", keys);
    }),
  );
  expect(results.filter(({ success }) => success)).toHaveLength(5);
  expect(await getRemaining()).toEqual([0, 0]);
});

it("of two callers that have each got one of the last units, one succeeds", async () => {
  const site = getSite();
  await code("settle", (await code("reserve", "turns", "ann")).receipt, 0);
  const [to] = site.objects("owner");
  site.network.slow({ from: "LHR", to: to as NonNullable<typeof to> }, 1_100);
  site.network.slow({ from: "CDG", to: to as NonNullable<typeof to> }, 500);

  // The first caller gets the slot, and the second one the turn.
  const reserve = (pop: string) => at(pop).code("reserveAll", { turns: "ann", jobs: "ann" });
  const first = reserve("LHR");
  await advance(200);
  const results = await Promise.all([first, reserve("CDG")]);
  expect(results.filter(({ success }) => success)).toHaveLength(1);
});

it("a caller over its own limit takes nothing of a shared one from the others", async () => {
  await code("limit", "turns", "eve");
  const reserve = (pop: string, key: string) => at(pop).code("reserveAll", { turns: key, jobs: "shared" });
  for (const [index, pop] of [...POPS, ...POPS].entries()) {
    const [, { success, receipt }] = await Promise.all([
      reserve("LHR", "eve"),
      reserve(pop, `client ${index}`),
    ]);
    expect(success).toBe(true);
    await code("settle", receipt);
  }
});

it("asks all owners at once, and a rejection waits for no older reservation", async () => {
  const site = getSite();
  const measure = async (): Promise<[boolean, number]> => {
    const since = site.now;
    const { success } = await code("reserveAll", { requests: "ann", tokens: "ann", jobs: "ann" });
    return [success, Math.floor((site.now - since) / (2 * SECOND))];
  };
  await code("settle", (await code("reserveAll", { requests: "ann", tokens: "ann", jobs: "ann" })).receipt);
  site.network.slow({ to: "owner" }, 2 * SECOND);
  expect(await measure()).toEqual([true, 1]);
  expect(await measure()).toEqual([false, 2]);
});

it("records a rejection once, under the first rule that rejects the call", async () => {
  expect(
    await code("reserveAll", { tokens: { key: "ann", cost: 2_000 }, requests: { key: "ann", cost: 6 } }),
  ).toMatchObject({
    rule: "requests",
  });
  await advance(MINUTE);
  expect(await code("usage", "requests", "ann")).toMatchObject({ rejected: 6 });
  expect(await code("usage", "tokens", "ann")).toMatchObject({ rejected: 0 });
});

it("a wait that is longer than the hold keeps the earlier reservation open, and takes no slot meanwhile", async () => {
  await code("limit", "turns", "ann");
  const waiting = code(
    "reserveAll",
    { jobs: "ann", turns: "ann", requests: "ann" },
    { wait: "10m", hold: "1m" },
  );
  await advance(2 * MINUTE);
  expect(await getRemaining(["jobs", "requests"])).toEqual([1, 4]);

  const { success, receipt } = await waiting;
  expect(success).toBe(true);
  await code("settle", receipt);
  await advance(MINUTE);
  expect(await code("usage", "requests", "ann")).toMatchObject({ allowed: 1 });
  expect(await getRemaining(["jobs", "requests"])).toEqual([1, 4]);
});

it("a wait that ends without quota releases the other rules, and returns no ticket", async () => {
  await code("limit", "turns", "ann");
  const all = ["requests", "turns"].map((rule) => ({ rule, key: "ann" }));
  const outcome = await client.acquire({ all, waitMs: 5 * SECOND });
  expect(outcome).toMatchObject({ kind: "denied", rule: "turns" });
  expect(outcome).not.toHaveProperty("ticket");
  expect(await getRemaining(["requests"])).toEqual([5]);
});

it("an unreachable owner fails the call, and the other rule holds nothing", async () => {
  await code("limit", "tokens", "ann");
  const [owner] = getSite().objects("owner");
  const heal = getSite().network.cut({ to: owner as NonNullable<typeof owner> });
  expect(await code("reserveAll", createKeys(400))).toMatchObject({ code: "unavailable" });
  heal();
  await advance(10 * MINUTE);
  expect(await getRemaining()).toEqual([5, 999]);
});

it.each([
  [createKeys(0), /^cost: expected a number of at least 1/],
  [createKeys(-1), /^cost: expected/],
  [{ requests: "ann", unknown: "ann" }, /^unknown rule "unknown"/],
  [{}, /^keys: expected/],
])("reserves nothing for the keys %j", async (keys, message) => {
  expect(await code("reserveAll", keys)).toEqual({
    code: "invalid-argument",
    message: expect.stringMatching(message),
  });
  expect(await getRemaining()).toEqual([5, 1_000]);
});

it("rejects a huge cost, and refuses a cost of 0, a rule that is named twice, and a ticket", async () => {
  expect(await code("reserveAll", createKeys(1e30))).toMatchObject({ success: false, reason: "too-large" });
  const all = listRequests(1);
  for (const request of [
    { all: listRequests(0) },
    { all: [...all, ...all] },
    { all, ticket: "1".repeat(16) },
  ]) {
    expect(await binding("acquire", request)).toMatchObject({ code: "bad-request" });
  }
  expect(await getRemaining()).toEqual([5, 1_000]);
});

it("COUNT_TOKEN can neither reserve nor settle under a rule that it must not use", async () => {
  const init = { headers: { Authorization: `Bearer ${COUNT_TOKEN}` } };
  const { receipt } = await code("reserveAll", { requests: "ann", tokens: { key: "ann", cost: 400 } });
  expect((await api("acquire", { all: listRequests(1) }, init)).status).toBe(403);
  expect((await api("settle", { receipt, cost: 0 }, init)).status).toBe(403);
  expect(await getRemaining()).toEqual([4, 600]);
});

it.each(["budget", "workspace"])(
  "an exhausted user causes no rejection under the shared rule %s",
  async (shared) => {
    await deployEmpty({
      rules: {
        user: { match: false, limit: 5, window: "day" },
        [shared]: { match: false, limit: 1_000, window: "day" },
      },
    });
    const reserve = (user: string) => code("reserveAll", { user, [shared]: { key: "all", cost: 600 } });
    await code("limit", "user", "eve", { cost: 5 });

    for (let index = 0; index < 8; index += 1) {
      await advance(2 * SECOND);
      const doomed = reserve("eve");
      await advance(5);
      const { success, receipt } = await reserve(`user-${index}`);
      expect([success, (await doomed).success]).toEqual([true, false]);
      await code("settle", receipt, 0);
    }
  },
);

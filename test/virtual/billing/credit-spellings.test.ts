/** A customer sends its token with and without `Bearer`. These are two counters, and the credits follow the requests. */
import { expect, it } from "vitest";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { cases, isFull } from "../../length.ts";
import { listSeeds, pick } from "../models/plain-object/draw.ts";
import { deployTokenShop, sumEntries } from "../support/credit-shop.ts";
import { MINUTE, SECOND } from "../support/deployment.ts";

const SPELLINGS = ["k1", "Bearer k1"] as const;
const BEARER = "header:authorization=Bearer k1";
const PAYMENT = { idempotencyKey: "payment" };

it.each([
  ["k1", "Bearer k1", 0, {}],
  ["k1", "Bearer k1", MINUTE, {}],
  ["k1", "Bearer k1", 0, { block_for: "1h" }],
  ["Bearer k1", "k1", 0, {}],
])(
  "after a request with %j, the credits pay for %j (%i ms later, %j)",
  async (wrong, right, pauseMs, fields) => {
    const { site, buy, send, drain, getBalance } = await deployTokenShop({}, fields);
    await buy("k1", 10, PAYMENT);
    expect(await send(wrong)).toBe(true);
    await site.advance(pauseMs);
    expect(await send(right)).toBe(true);
    expect(await getBalance("k1")).toBe(8);
    expect(await buy("k1", 10, PAYMENT)).toMatchObject({ duplicate: true });
    await buy("k1", 5);
    expect(await drain(right)).toBe(13);
  },
);

it("a misspelled request before the purchase does not strand it", async () => {
  const { buy, send, drain } = await deployTokenShop({}, { limit: 1 });
  await send("k1");
  await buy("k1", 10);
  expect(await drain("Bearer k1")).toBe(11);
});

it.each([2, 3, 4])("the credits return from a move that was interrupted after %i commands", async (count) => {
  const { site, buy, send, drain } = await deployTokenShop();
  await buy("k1", 10);
  let sent = 0;
  const heal = site.network.inject({ to: "owner", method: "command" }, () =>
    sent++ < count ? undefined : { error: new Error("interrupted") },
  );
  const spent = Number(await send("k1"));
  await site.advance(MINUTE);
  heal();
  expect(await drain("Bearer k1")).toBe(10 - spent);
});

it("a payment that is sent again stays a duplicate at the counter that its credits have left", async () => {
  const { buy, send } = await deployTokenShop();
  await buy(BEARER, 10, PAYMENT);
  await send("k1");
  expect(await buy(BEARER, 10, PAYMENT)).toMatchObject({ duplicate: true });
});

it("a chargeback reaches the spelling that has the credits", async () => {
  const { buy, send, drain } = await deployTokenShop();
  await buy("k1", 10);
  for (const header of ["Bearer k1", "k1"]) {
    await send(header);
  }
  await buy("k1", -5);
  expect(await drain("k1")).toBe(3);
});

it("another token, or another scheme, takes nothing", async () => {
  const { buy, send, spend } = await deployTokenShop();
  await buy("k1", 10);
  await buy("ann", 10);
  await spend("ann", 1);
  for (const header of ["K1", "Bearer k2", "Token k1", "Bearer Bearer k1", "ann", "Bearer ann", "key=ann"]) {
    expect(await send(header), header).toBe(false);
  }
});

it.each([
  ["block", ["1h"]],
  ["override", [0, "1h"]],
] as const)("after %s, a counter neither gives nor takes credits", async (command, values) => {
  const { code, buy, send } = await deployTokenShop();
  for (const key of ["k1", "k2"]) {
    await buy(key, 10);
  }
  for (const key of [BEARER, "header:authorization=k2"]) {
    await code(command, "api", key, ...values);
  }
  expect([await send("k1"), await send("k2"), await send("Bearer k2")]).toEqual([false, false, true]);
});

it("alternating spellings cause few moves, and the bearer token is always served", async () => {
  const { site, buy, send } = await deployTokenShop();
  await buy("k1", 1_000);
  let moves = 0;
  for (let second = 0; second < 60; second += 3) {
    moves += Number(await send("k1", site.startIsolate()));
    expect(await send("Bearer k1")).toBe(true);
    await site.advance(2 * SECOND);
  }
  expect(moves).toBeLessThanOrEqual(3);
});

it.runIf(isFull)("endless moves do not grow an account", async () => {
  const { site, buy, send, getBalance } = await deployTokenShop();
  await buy("k1", 1_000, PAYMENT);
  const alternate = async (rounds: number): Promise<number> => {
    for (let round = 0; round < rounds; round += 1) {
      for (const header of SPELLINGS) {
        await send(header);
      }
      await site.advance(MINUTE);
    }
    return JSON.stringify(site.objects("owner").map(({ storage }) => [...storage.rows])).length;
  };
  const size = await alternate(70);
  expect(await alternate(20)).toBeLessThan(1.05 * size);
  expect(await getBalance(BEARER)).toBe(820);
});

it.each(listSeeds(cases(10)))(
  "every credit pays for one request, whatever the spellings and faults (SEED=%i)",
  async (seed) => {
    const random = seededRandom(seed);
    const { site, buy, send, drain, exportCredits } = await deployTokenShop({ seed });
    const isolates = site.startIsolates(3);
    const payments = new Set<string>();
    let allowed = 0;
    for (let step = 0; step < 20; step += 1) {
      const idempotencyKey = pick(random, [..."abcdefgh"]);
      payments.add(idempotencyKey);
      await buy("k1", 8, { idempotencyKey });
      const fault = pick(random, [undefined, { losesReply: true }, { error: new Error("interrupted") }]);
      const heal = site.network.inject({ to: "owner", method: "command" }, () =>
        random() < 0.3 ? fault : undefined,
      );
      const results = await Promise.all(isolates.map((isolate) => send(pick(random, SPELLINGS), isolate)));
      allowed += results.filter(Boolean).length;
      heal();
      await site.advance(pick(random, [0, SECOND, 11 * SECOND, MINUTE]));
    }
    await site.advance(MINUTE);
    expect(allowed + (await drain(pick(random, SPELLINGS)))).toBe(8 * payments.size);
    expect(sumEntries(await exportCredits(false))).toBe(0);
  },
);

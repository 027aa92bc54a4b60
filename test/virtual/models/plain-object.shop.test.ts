/**
 * Draws bans, purchases, costs from the response and slow starts, so that requests pass every phase of the pipeline. Clients,
 * observers and usage records must see the same as with a plain Durable Object. `SEED=7` replays one case.
 */
import { expect, it } from "vitest";
import { POPS } from "../../../simulation/virtual-platform/places.ts";
import { SLOW_STARTS } from "../../../simulation/virtual-platform/platform.ts";
import { cases } from "../../length.ts";
import { deploy, MINUTE, SECOND } from "../support/deployment.ts";
import { listSeeds } from "./plain-object/draw.ts";
import {
  CUSTOMERS,
  createOnecountShop,
  createPlainObject,
  createPlainShop,
  drawShopCase,
} from "./plain-object/shop.ts";

async function runShop(seed: number, isPlain: boolean): Promise<object[]> {
  const testCase = drawShopCase(seed);
  const observed: boolean[] = [];
  const createShop = isPlain ? createPlainShop : createOnecountShop;
  const site = await deploy({
    seed,
    worker: (scope) => createShop(scope, testCase, (isAllowed) => void observed.push(isAllowed)),
    ...(isPlain && { objects: () => ({ KeyOwner: createPlainObject(testCase) }) }),
    ...(testCase.hasSlowStarts && { objectStartMs: SLOW_STARTS }),
  });
  const operator = site.startIsolate();
  let isolate = operator;
  const results: object[] = [];
  for (const step of testCase.steps) {
    const { command, customer, network, hasKey, cost, count, pop } = step;
    if (command !== undefined) {
      await operator.run((shop) => shop.operate(step));
    }
    // Idle objects hibernate in this time.
    await site.advance(15 * SECOND);
    if (pop !== undefined && !isPlain) {
      isolate = site.startIsolate(POPS[pop]);
    }
    const headers = {
      "x-cost": String(cost),
      ...(hasKey && { authorization: testCase.keyPrefix + customer }),
    };
    const responses = await Promise.all(
      Array.from({ length: count }, async () => {
        const response = await isolate.fetch("/", { ip: `${network}.7`, headers });
        await response.text();
        return response;
      }),
    );
    await site.advance(SECOND);
    results.push({
      ...step,
      allowed: responses.filter(({ ok }) => ok).length,
      observed: observed.splice(0).sort(),
    });
  }
  await site.advance(2 * MINUTE);
  for (const customer of CUSTOMERS) {
    const { allowed, rejected } = await operator.run((shop) => shop.getUsage(customer));
    results.push({ customer, allowed, rejected });
  }
  return results;
}

it.each(listSeeds(cases(20)))("bans and bills as a plain Durable Object does with SEED=%i", async (seed) => {
  expect(await runShop(seed, false)).toEqual(await runShop(seed, true));
});

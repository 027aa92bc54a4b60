/**
 * A bought credit exists exactly once. After every random step, over all of a customer's accounts, active or not:
 *
 *     bought + refunded = spent + expired + held + balance
 *
 * `SEED=7` replays one case, and `SEED=1000 SEEDS=500` runs 500 cases from that seed on.
 */
import { it } from "vitest";
import { deployShop } from "../support/credit-shop.ts";
import { runServiceTrial } from "./credit-conservation/service.ts";
import { Trial } from "./credit-conservation/trial.ts";
import { listSeeds } from "./plain-object/draw.ts";

const RULE = {
  window: "day",
  limit: 0,
  limits: { basic: 5, pro: 20 },
  key: ["header:authorization"],
} as const;
const STEPS = 60;

it.each(listSeeds(3))("credits are conserved (SEED=%i)", async (seed) => {
  const trial = new Trial(await deployShop({ seed }, RULE), seed);
  for (let step = 0; step < STEPS; step += 1) {
    await trial.runStep();
  }
  await trial.finish();
});

it.each(listSeeds(3))("a customer with quota or credits is allowed (SEED=%i)", (seed) =>
  runServiceTrial(seed, STEPS),
);

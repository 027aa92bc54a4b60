/** `SEED=7` replays one history of `billing-laws/shop.ts`. */
import { expect, it } from "vitest";
import { cases } from "../../length.ts";
import { runShop } from "./billing-laws/shop.ts";
import { listSeeds } from "./plain-object/draw.ts";

it.each(listSeeds(cases(80)))("automatic purchases neither loop nor stall (SEED=%i)", async (seed) => {
  expect(await runShop(seed)).toEqual([]);
});

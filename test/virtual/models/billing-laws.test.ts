/** Checks the laws of `billing-laws/laws.ts` on random histories. `SEED=7` replays one, and `SHRINK=1` shortens a failing one. */
import { expect, it } from "vitest";
import { cases } from "../../length.ts";
import { LIMITS, type Plan } from "./billing-laws/customer.ts";
import { drawHistory, formatStep, type History, type Step } from "./billing-laws/history.ts";
import { findBrokenLaws } from "./billing-laws/laws.ts";
import { listSeeds } from "./plain-object/draw.ts";

type ShortStep = readonly [kind: Step["kind"], amount: number, plan: Plan, choice?: number];

/**
 * After these histories, a late settlement does not pay as a timely one does. An account does not record which units a top-up
 * has paid for. About one random history in fifty ends like this.
 */
const KNOWN_FAULTS: Readonly<Record<string, readonly ShortStep[]>> = {
  "a top-up beside reservations, and a downgrade to 0": [
    ["request", 150, "pro"],
    ["top-up", 450, "pro"],
    ["reserve", 300, "small"],
    ["reserve", 20, "small", 1],
    ["request", 20, "prepaid"],
    ["credits", 90, "prepaid"],
  ],
  "a top-up and credits under a trial": [
    ["credits", 50, "small"],
    ["request", 90, "small"],
    ["reserve", 20, "trial", 1],
    ["top-up", 20, "trial"],
  ],
};

/** Each of these has found a fault. */
const RARE_SEEDS = [9, 51];

async function shrink(history: History, law: string): Promise<History> {
  let { steps } = history;
  for (const size of [6, 2, 1, 1]) {
    for (let end = steps.length; end > 0; end -= size) {
      const shorter = steps.filter((_, index) => index < end - size || index >= end);
      steps = law in (await findBrokenLaws({ ...history, steps: shorter })) ? shorter : steps;
    }
  }
  return { ...history, steps };
}

it.each(listSeeds(cases(60), RARE_SEEDS))(
  "a history keeps the laws of billing (SEED=%i)",
  { timeout: 300_000 },
  async (seed) => {
    let history = drawHistory(seed);
    let broken = await findBrokenLaws(history);
    const [law] = Object.keys(broken);
    if (law !== undefined && process.env.SHRINK) {
      history = await shrink(history, law);
      broken = await findBrokenLaws(history);
    }

    const report = `${JSON.stringify(broken)} after ${history.steps.map(formatStep).join("; ")}`;
    expect(Object.keys(broken), report).toEqual([]);
  },
);

it.each(Object.entries(KNOWN_FAULTS))("%s still breaks one law", async (_, short) => {
  const steps = short.map(([kind, amount, plan, choice = 0]) => ({ kind, amount, plan, choice }));
  const broken = await findBrokenLaws({ seed: 1, plans: Object.keys(LIMITS) as Plan[], steps });
  expect(Object.keys(broken)).toEqual(["a late settlement pays as a timely one does"]);
});

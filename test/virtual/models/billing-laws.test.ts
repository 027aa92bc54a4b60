/** Checks the laws of `billing-laws/laws.ts` on random histories. `SEED=7` replays one, and `SHRINK=1` shortens a failing one. */
import { expect, it } from "vitest";
import { cases } from "../../length.ts";
import { drawHistory, formatStep, type History } from "./billing-laws/history.ts";
import { findBrokenLaws } from "./billing-laws/laws.ts";
import { listSeeds } from "./plain-object/draw.ts";

/** The laws that these histories break, because an account does not record who has paid for each unit. */
const KNOWN_FAULTS: Readonly<Record<number, readonly string[]>> = {};

const RARE_SEEDS: readonly number[] = [];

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

it.each(listSeeds(cases(100), [...RARE_SEEDS, ...Object.keys(KNOWN_FAULTS).map(Number)]))(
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
    expect(Object.keys(broken), report).toEqual(KNOWN_FAULTS[seed] ?? []);
  },
);

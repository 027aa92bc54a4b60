/** Mutation tests of the simulator: it has to find each deliberate bug in the production core within 200 seeds. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { afterAll, describe, expect, it } from "vitest";
import { Checks } from "../../../simulation/simulator/checks/all.ts";
import { FAULT_NAMES } from "../../../simulation/simulator/faults.ts";
import { CREDIT_CHECKERS } from "../../../simulation/simulator/limits/credits/trial.ts";
import { LIMIT_CHECKERS } from "../../../simulation/simulator/limits/trial.ts";
import { PERIOD_CHECKERS } from "../../../simulation/simulator/periods/checker.ts";
import { World } from "../../../simulation/simulator/world.ts";
import { seededRandom } from "../../../simulation/tools/random.ts";
import { readRules } from "../../../simulation/tools/read-rules.ts";
import { isFull } from "../../length.ts";
import { ALL_MUTANTS, CONTROLS } from "./all-mutants.ts";
import type { Mutant } from "./mutant.ts";
import type { MutantResult, MutantTrials } from "./mutate-trials.ts";

const SLOW_MS = 120_000;
/** The seeds that are tried for each mutant. */
const SEEDS = Array.from({ length: 200 }, (_, at) => at + 1);
/** A control runs all its seeds, so the short test run uses fewer. */
const CONTROL_SEEDS = SEEDS.slice(0, isFull ? SEEDS.length : 2);

const found = new Set<string>();

const startThread = (): Worker => new Worker(new URL("./mutate-trials.ts", import.meta.url));

/** The thread that runs the trials. It keeps the compiled modules from one mutant to the next. */
let thread = startThread();
let isBusy = false;
afterAll(() => thread.terminate());

async function runOnThread(trials: MutantTrials): Promise<MutantResult> {
  // The previous test has timed out or crashed the thread. Its late reply must not count for this mutant.
  if (isBusy) {
    void thread.removeAllListeners("message").terminate();
    thread = startThread();
  }
  isBusy = true;
  thread.postMessage(trials);
  const [reply] = (await once(thread, "message")) as [MutantResult];
  isBusy = false;
  return reply;
}

/** Returns the checkers that reported a violation for a mutant, up to the first expected one. */
async function runMutant(
  { edits, caughtBy, faults = FAULT_NAMES, exact, calendar, claims, changes, limits }: Mutant,
  seeds: Iterable<number>,
): Promise<readonly string[]> {
  const plan = {
    faults,
    ...(exact !== undefined && { exact }),
    ...(calendar !== undefined && { calendar }),
    ...(claims !== undefined && { claims }),
    ...(changes !== undefined && { changes }),
    ...(limits !== undefined && { limits }),
  };
  const result = await runOnThread({ edits, caughtBy, seeds: [...seeds], plan });
  if ("error" in result) {
    throw result.error;
  }
  for (const checker of result.checkers) {
    found.add(checker);
  }
  return result.checkers;
}

/** Tries the mutant's known seed first, which usually catches it, and then the other seeds. */
const findFailingCheckers = (mutant: Mutant): Promise<readonly string[]> =>
  runMutant(mutant, new Set([mutant.seed ?? 1, ...SEEDS]));

/** Lists the mutants that a checker may catch, starting with those that name it first. */
const listMutantsFor = (checker: string): readonly Mutant[] =>
  ALL_MUTANTS.filter(({ caughtBy }) => caughtBy.includes(checker)).toSorted(
    (a, b) => a.caughtBy.indexOf(checker) - b.caughtBy.indexOf(checker),
  );

describe("a mutant", () => {
  for (const mutant of ALL_MUTANTS) {
    it(
      `${mutant.name}: is caught by ${mutant.caughtBy.join(" or ")}`,
      async () => {
        expect(mutant.caughtBy).toContain((await findFailingCheckers(mutant)).at(-1));
      },
      SLOW_MS,
    );
  }

  it.each(CONTROLS)(
    "that breaks no invariant triggers no checker: $name",
    async (control) => expect(await runMutant(control, CONTROL_SEEDS)).toEqual([]),
    5 * SLOW_MS,
  );

  it(
    "exists for every checker",
    async () => {
      const rules = readRules([{ limit: 10, window: "1m" }]);
      const main = new Checks(new World({ rules, places: [], random: seededRandom(1), hubLimits: {} }), true);
      const names = [...main.names, ...LIMIT_CHECKERS, ...CREDIT_CHECKERS, ...PERIOD_CHECKERS];
      // The previous tests have already triggered every checker. If this test runs alone, it has to run the mutants
      // itself.
      for (const name of names) {
        for (const mutant of listMutantsFor(name)) {
          if (!found.has(name)) {
            await findFailingCheckers(mutant);
          }
        }
      }
      expect(names.filter((name) => !found.has(name))).toEqual([]);
    },
    10 * SLOW_MS,
  );
});

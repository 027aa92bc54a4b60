/**
 * A worker thread that runs the simulator on mutants. For each mutant it replies with the checkers that reported a
 * violation, up to the first expected one. Ending the thread frees all compiled modules.
 */
import { parentPort } from "node:worker_threads";
import type { PlanOptions } from "../../../simulation/simulator/plan.ts";
import type { Edit } from "./mutant.ts";
import { loadMutant } from "./mutate.ts";

export interface MutantTrials {
  readonly edits: readonly Edit[];
  readonly caughtBy: readonly string[];
  readonly seeds: readonly number[];
  readonly plan: PlanOptions;
}

export type MutantResult = { readonly checkers: readonly string[] } | { readonly error: unknown };

async function findFailingCheckers({
  edits,
  caughtBy,
  seeds,
  plan,
}: MutantTrials): Promise<readonly string[]> {
  const runTrial = await loadMutant(edits);
  const checkers = new Set<string>();
  for (const seed of seeds) {
    const { violation } = runTrial({ seed, ...plan });
    if (violation !== undefined) {
      checkers.add(violation.checker);
    }
    if (caughtBy.some((name) => checkers.has(name))) {
      break;
    }
  }
  return [...checkers];
}

parentPort?.on("message", (trials: MutantTrials) => {
  findFailingCheckers(trials).then(
    (checkers) => parentPort?.postMessage({ checkers } satisfies MutantResult),
    (error: unknown) => parentPort?.postMessage({ error } satisfies MutantResult),
  );
});

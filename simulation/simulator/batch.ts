/** Runs the trials of consecutive seeds on one thread. */
import type { Violation } from "./checks/checker.ts";
import { Tally } from "./faults.ts";
import type { PlanOptions } from "./plan.ts";
import { runTrial } from "./trial.ts";

/** The job of one thread. */
export interface TrialsOptions extends PlanOptions {
  readonly from: number;
  readonly seeds: number;
}

export interface SeedViolation extends Violation {
  readonly seed: number;
}

/** `runs` is lower than requested if the run stopped early because of violations. */
export interface BatchResult {
  readonly runs: number;
  readonly tally: Omit<Tally, "add">;
  /** The first violation of each seed, ordered by seed. */
  readonly violations: readonly SeedViolation[];
}

export function runBatch({ from, seeds, ...options }: TrialsOptions): BatchResult {
  const tally = new Tally();
  const violations: SeedViolation[] = [];
  for (let seed = from; seed < from + seeds; seed += 1) {
    const result = runTrial({ seed, ...options });
    tally.add(result.tally);
    if (result.violation !== undefined) {
      violations.push({ seed, ...result.violation });
    }
  }
  return { runs: seeds, tally: { ...tally }, violations };
}

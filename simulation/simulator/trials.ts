/** Runs the trials of many seeds on all cores. */
import { availableParallelism } from "node:os";
import type { BatchResult, SeedViolation, TrialsOptions } from "./batch.ts";
import { Tally } from "./faults.ts";
import type { PlanOptions } from "./plan.ts";
import { runOnThreads } from "./threads.ts";

/** The number of seeds in one job, and the number that justifies starting another thread. */
const BATCH = 25;
const THREAD_MIN = 50;
/** No more seeds are started after this many violations. */
const VIOLATIONS_MAX = 5;

export interface TrialsReport extends BatchResult, Pick<PlanOptions, "faults"> {
  readonly pops: number | undefined;
  readonly from: number;
  readonly threads: number;
  readonly seconds: number;
}

/** @param progress receives the number of completed seeds */
export async function runTrials(
  options: TrialsOptions,
  progress: (runs: number) => void,
): Promise<TrialsReport> {
  const { from, seeds, faults, pops } = options;
  const started = performance.now();
  const tally = new Tally();
  const violations: SeedViolation[] = [];
  let runs = 0;
  function* batches(): Generator<TrialsOptions> {
    for (let next = from; next < from + seeds && violations.length < VIOLATIONS_MAX; next += BATCH) {
      yield { ...options, from: next, seeds: Math.min(BATCH, from + seeds - next) };
    }
  }
  const threads = Math.min(availableParallelism(), Math.ceil(seeds / THREAD_MIN));
  await runOnThreads("trials", batches(), threads, (result) => {
    runs += result.runs;
    tally.add(result.tally);
    violations.push(...result.violations);
    progress(runs);
  });
  violations.sort((a, b) => a.seed - b.seed);
  const seconds = (performance.now() - started) / 1_000;
  return { from, runs, faults, pops, tally, violations, threads, seconds };
}

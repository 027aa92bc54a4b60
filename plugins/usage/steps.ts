/**
 * Divides a collector's long jobs into steps. A synchronous step blocks all other calls, and the runtime undoes a step
 * that takes 30 s.
 */

import { sleep } from "../../platform/timer.ts";

/** The number of rows that one step parses. With 24 hours in each row, that takes about 0.3 s. */
export const STEP_ROWS = 10_000;

/** A job that yields after each step. The tables can change between two steps. */
export type Steps<Result> = Generator<void, Result>;

/** Runs a job, and lets other calls run between its steps. */
export async function runInSteps<Result>(steps: Steps<Result>): Promise<Result> {
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) {
      return step.value;
    }
    await sleep(1);
  }
}

/** Runs a job without a pause. Use it only for a job that is known to be short. */
export function runAtOnce<Result>(steps: Steps<Result>): Result {
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done) {
      return step.value;
    }
  }
}

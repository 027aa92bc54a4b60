/** The input and the result of a trial, for all kinds of world. */
import type { Violation } from "./checks/checker.ts";
import type { Tally } from "./faults.ts";
import type { Observer } from "./observer.ts";
import type { Plan, PlanOptions, PlanSettings } from "./plan.ts";

export interface TrialOptions extends PlanOptions {
  readonly seed: number;
  /** Receives the lines of the transcript. */
  readonly print?: (line: string) => void;
  /** A stored plan for the main world or the limit world. It replaces the plan that the seed would draw. */
  readonly plan?: Plan & PlanSettings;
  /** Also receives the events of the main world or the limit world. */
  readonly observer?: Observer;
}

export interface TrialResult {
  readonly seed: number;
  readonly plan: Plan;
  readonly tally: Tally;
  /** The first violation, which ends the trial. */
  readonly violation: Violation | undefined;
}

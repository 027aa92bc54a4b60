/** Detects a livelock, in which tasks keep scheduling each other without time passing. */
import { Checker } from "./checker.ts";

/** An upper bound on the steps at one instant: a few hundred requests with a few messages each. */
const STEPS_MAX = 5_000;

export class Progress extends Checker {
  readonly name = "progress";
  #now = 0;
  #steps = 0;

  override onStep(): void {
    const { now } = this.truth.world.scheduler;
    this.#steps = now === this.#now ? this.#steps + 1 : 0;
    this.#now = now;
    if (this.#steps > STEPS_MAX) {
      this.fail(`${STEPS_MAX} steps without time passing: a task keeps rescheduling itself`);
    }
  }
}

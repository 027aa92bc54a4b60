/** Reports of the emulation: violations go to the output of workerd, and counters to tests. */
import { type ProductionRule, VIOLATION_PREFIX } from "../../violations.ts";

/** Totals of this isolate. */
export const counters = {
  /** Timers that fired. */
  timers: 0,
  /** Calls to Durable Objects and service bindings, including refused ones. */
  calls: 0,
  /** Requests that were still running when their time was over. */
  cancelled: 0,
};

/** Tests may replace the console later. */
const printError = console.error.bind(console);

export function reportViolation(rule: ProductionRule, detail: string): void {
  printError(`${VIOLATION_PREFIX}${rule}: ${detail}`);
}

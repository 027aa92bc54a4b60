/** Replaces "k6", "k6/metrics" and "k6/execution". */
import { restrictTo } from "./error.ts";
import type { Kind, Tags } from "./metrics.ts";
import { checks, iterations, registry } from "./session.ts";

/** Records each named check, and returns whether all of them passed. */
export function check<T>(value: T, sets: Readonly<Record<string, (value: T) => unknown>>): boolean {
  let all = true;
  for (const [name, test] of Object.entries(sets)) {
    const passed = Boolean(test(value));
    const tally = checks.getOrInsert(name, { passes: 0, fails: 0 });
    tally[passed ? "passes" : "fails"] += 1;
    registry.add("checks", passed);
    all &&= passed;
  }
  return all;
}

const createMetricClass = (kind: Kind) =>
  class {
    readonly name: string;
    constructor(name: string) {
      this.name = name;
      registry.declare(name, kind);
    }
    add(value: number | boolean, tags: Tags = {}): void {
      registry.add(this.name, value, tags);
    }
  };

export const Counter = createMetricClass("counter");
export const Trend = createMetricClass("trend");

const scenario = restrictTo("exec.scenario", {
  get iterationInTest(): number | undefined {
    return iterations.getStore();
  },
});

export default restrictTo("exec", { scenario });

/**
 * Warns about limiters that cannot work as intended where they are placed. They still limit as well as they
 * can.
 */
import { writeLog } from "../log.ts";

const reported = new WeakMap<object, Set<string>>();

/** @param scope each problem is logged once for this object */
export function warnMisplacedOnce(scope: object, problem: string): void {
  const problems = reported.get(scope) ?? new Set();
  if (problems.has(problem)) {
    return;
  }
  reported.set(scope, problems.add(problem));
  writeLog("warn", () => ({ event: "misplaced-limiter", problem }));
}

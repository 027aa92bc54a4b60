/**
 * Warns about limiters that cannot work as intended where they are placed. They still limit as well as they
 * can.
 */
import { writeLog } from "../log.ts";

const reported = new WeakSet<object>();

/** @param scope an object that identifies the problem; only one warning is logged per object */
export function warnMisplacedOnce(scope: object, problem: string): void {
  if (reported.has(scope)) return;
  reported.add(scope);
  writeLog("warn", () => ({ event: "misplaced-limiter", problem }));
}

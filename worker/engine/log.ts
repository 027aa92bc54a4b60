/** The isolate's log. `shared/log-events.ts` defines the events and limits their rate. */
import { toIsoTime } from "../../platform/iso-time.ts";
import { getTestHooks } from "../../platform/test-hooks.ts";
import { describeFault } from "../../shared/fault.ts";
import { EventLog, type LogEvent, MESSAGES_PAGE } from "../../shared/log-events.ts";
import { escapeUnsafe } from "../../shared/quote.ts";
import { epochMs } from "../../shared/time.ts";

/** Shared by all limiters of the isolate, because they share the log and its rate limit. */
const log = new EventLog(toIsoTime);

/**
 * Writes a log line, unless the log's rate limit is exceeded. Never throws.
 * @param level `error` if an operator needs to act
 */
export function writeLog(level: "warn" | "error", event: () => LogEvent): void {
  try {
    const line = (getTestHooks()?.log ?? log).formatLine(
      () => ({ ...event(), docs: MESSAGES_PAGE }),
      epochMs(Date.now()),
    );
    if (line !== undefined) {
      console[level](escapeUnsafe(line));
    }
  } catch {
    // A failure to log must not change the decision.
  }
}

/** Logs an internal error of the limiter. */
export function logFault(error: unknown): void {
  writeLog("error", () => ({ event: "limiter-fault", ...describeFault(error) }));
}

/** Logs the problems of a configuration, if there are any. */
export function logConfigProblems(problems: readonly string[]): void {
  if (problems.length > 0) {
    writeLog("error", () => ({ event: "bad-config", problems }));
  }
}

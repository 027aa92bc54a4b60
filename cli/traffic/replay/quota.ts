/** Parses the limits of `--limit`: `10`, or `1000/1h` with its own window. */
import { CALENDAR_UNITS } from "../../../shared/calendar.ts";
import { quote } from "../../../shared/quote.ts";
import { formatDuration, parseDuration } from "../../../shared/time.ts";
import { fail } from "../../terminal/run.ts";
import { parseDigits } from "../../terminal/values.ts";

export interface TrialLimit {
  readonly limit: number;
  /** Defaults to the rule's window. */
  readonly window?: string;
}

/** A longer table would not be more useful, and each limit needs a separate run. */
const TRIAL_LIMITS_MAX = 16;

export function parseTrialLimits(text: string): readonly TrialLimit[] {
  const quotas = text.split(",").map(parseTrialLimit);
  const valid = quotas.filter((quota) => quota !== undefined);
  if (valid.length === quotas.length && valid.length <= TRIAL_LIMITS_MAX) {
    return valid;
  }
  return fail(
    `--limit ${quote(text)}: expected up to ${TRIAL_LIMITS_MAX} positive integers separated by commas, each with an optional window, such as 10,20 or 100/1m,1000/day`,
  );
}

function parseTrialLimit(text: string): TrialLimit | undefined {
  const [limitText = "", window, extra] = text.trim().split("/");
  const limit = parseDigits(limitText);
  if (!(limit >= 1) || extra !== undefined) {
    return undefined;
  }
  if (window === undefined) {
    return { limit };
  }
  if (CALENDAR_UNITS.some((unit) => unit === window)) {
    return { limit, window };
  }
  const length = parseDuration(window);
  return length === undefined ? undefined : { limit, window: formatDuration(length) };
}

/** Parses `--from` and `--for`, which select a time range of the log. */
import { quote } from "../../../shared/quote.ts";
import { type DurationMs, type EpochMs, parseDuration } from "../../../shared/time.ts";
import { parseDateTime, selectTime } from "../../terminal/dates.ts";
import { fail } from "../../terminal/run.ts";

export function parseFromOption(text: string): EpochMs {
  const time = parseDateTime(text.replace(/^\[(.*)\]$/, "$1"));
  const at = time && selectTime(time);
  if (at !== undefined) {
    return at;
  }
  return fail(
    `--from ${quote(text)}: expected a time such as 2026-01-12T07:27:00Z or "12/Jan/2026:07:27:00 +0000"`,
  );
}

export function parseForOption(text: string): DurationMs {
  const length = parseDuration(text);
  if (length !== undefined && length > 0) {
    return length;
  }
  return fail(`--for ${quote(text)}: expected a duration such as 30s, 5m or 1h`);
}

/** Parses ends and limits as people and spreadsheets write them. An ambiguous value is refused. */
import { parseDate } from "../../../plugins/common/dates.ts";
import { quote } from "../../../shared/quote.ts";
import { parseDuration } from "../../../shared/time.ts";
import type { Limit } from "../../../shared/unlimited.ts";
import { splitDate } from "../../terminal/dates.ts";

/** One row is unusable. */
export class RowProblem extends Error {}

/** An end or a limit is unreadable. The column's other cells may then be misread, so no row is imported. */
export class ValueProblem extends RowProblem {}

/** A time in ISO 8601, `"forever"`, or a number of seconds from now. */
export type End = string | number;

/** A date, and then perhaps a time of day and a zone. */
const DATE_AND_TIME =
  /^(.+?)(?:(?:t|,? )(\d\d?):(\d\d)(:\d\d(?:\.\d+)?)? ?([ap]m)? ?(?:z|utc|gmt)?([+-]\d\d(?::?\d\d)?)?)?$/;

export function parseEnd(text: string): End {
  const value = text.toLowerCase().replace(/\s+/g, " ");
  if (/^(?:forever|never|permanent)$/.test(value)) {
    return "forever";
  }
  const duration = parseCompoundDuration(value);
  if (duration !== undefined && duration > 0) {
    return Math.ceil(duration / 1_000);
  }
  const time = /^1\d{9}(?:\d{3})?$/.test(value) ? Number(value.padEnd(13, "0")) : parseTime(value, text);
  if (time === undefined) {
    throw new ValueProblem(
      `until: expected a date such as 2027-01-31, a duration such as 7d, or forever, got ${quote(text)}`,
    );
  }
  return new Date(time).toISOString();
}

/** Also parses a sum such as `3h58m12s`, as programs in Go print it, or `1 day 2 hours`. */
function parseCompoundDuration(value: string): number | undefined {
  // Go prints nanoseconds, and an end needs only whole seconds.
  const parts = value.replace(/(\.\d{3})\d+s$/, "$1s").split(/(?<=[a-z]),? ?(?=\d)/);
  const total = parts.reduce((sum, part) => sum + (parseDuration(part) ?? Number.NaN), 0);
  return Number.isNaN(total) ? undefined : total;
}

const pad = (value: number | string): string => `${value}`.padStart(2, "0");

function parseTime(value: string, original: string): number | undefined {
  const [, dateText = "", hour = "0", minute = "00", second = "", half, zone = "Z"] =
    DATE_AND_TIME.exec(value) ?? [];
  const date = splitDate(dateText);
  if (date === "ambiguous") {
    throw new ValueProblem(
      `until: the day and the month of ${quote(original)} could be either way round. Write the date as YYYY-MM-DD`,
    );
  }
  if (date === undefined || (half !== undefined && Number(hour) > 12)) {
    return undefined;
  }
  const hours = half === undefined ? hour : (Number(hour) % 12) + (half === "pm" ? 12 : 0);
  const offset = zone.length === 3 ? `${zone}:00` : zone;
  return parseDate(`${date.map(pad).join("-")}T${pad(hours)}:${minute}${second}${offset}`);
}

/** @param hasDecimalComma true if `1,500` could mean one and a half */
export function parseLimitCell(text: string, hasDecimalComma: boolean): Limit {
  if (text.toLowerCase() === "unlimited") {
    return "unlimited";
  }

  const grouped = hasDecimalComma ? /^\d{1,3}(?:[\s'’_]\d{3})+$/ : /^\d{1,3}(?:[\s'’_,]\d{3})+$/;
  const whole = text.replace(/[.,]00?$/, "");
  if (/^\d+$/.test(whole) || grouped.test(whole)) {
    return Number(whole.replace(/\D/g, ""));
  }
  throw new ValueProblem(
    `limit: expected a whole number without separators, such as 50000, or unlimited, got ${quote(text)}`,
  );
}

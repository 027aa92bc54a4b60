/** Parses ends and limits as people and spreadsheets write them. An ambiguous value is refused. */
import { quote } from "../../../shared/quote.ts";
import { parseDuration } from "../../../shared/time.ts";
import type { Limit } from "../../../shared/unlimited.ts";
import { type DateOrder, findOnlyOrder, parseDateTime, selectTime } from "../../terminal/dates.ts";

/** One row is unusable. */
export class RowProblem extends Error {}

/** An end or a limit is unreadable. The column's other cells may then be misread, so no row is imported. */
export class ValueProblem extends RowProblem {}

/** A time in ISO 8601, `"forever"`, or a number of seconds from now. */
export type End = string | number;

const normalize = (text: string): string => text.toLowerCase().replace(/\s+/g, " ");

/** Returns the order of day and month, if some of a file's ends exist only in one order, and none only in the other. */
export function findDateOrder(ends: readonly string[]): DateOrder | undefined {
  const dates = ends.flatMap((end) => parseDateTime(normalize(end)) ?? []);
  const [order, other] = new Set(dates.flatMap((date) => findOnlyOrder(date) ?? []));
  return other === undefined ? order : undefined;
}

export function parseEnd(text: string, order?: DateOrder): End {
  const value = normalize(text);
  if (/^(?:forever|never|permanent)$/.test(value)) {
    return "forever";
  }
  const duration = parseCompoundDuration(value);
  if (duration !== undefined && duration > 0) {
    return Math.ceil(duration / 1_000);
  }
  const time = /^1\d{9}(?:\d{3})?$/.test(value) ? Number(value.padEnd(13, "0")) : parseTime(text, order);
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

function parseTime(text: string, order: DateOrder | undefined): number | undefined {
  const date = parseDateTime(normalize(text));
  const time = date && selectTime(date, order);
  if (date !== undefined && time === undefined) {
    throw new ValueProblem(
      `until: the day and the month of ${quote(text)} could be either way round. Write the date as YYYY-MM-DD`,
    );
  }
  return time;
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

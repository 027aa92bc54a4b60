/** Parses ends and limits as people and spreadsheets write them. An ambiguous value is refused. */
import { parseDate } from "../../../plugins/common/dates.ts";
import { quote } from "../../../shared/quote.ts";
import { parseDuration } from "../../../shared/time.ts";

/** One row is unusable. */
export class RowProblem extends Error {}

/** A time in ISO 8601, `"forever"`, or a number of seconds from now. */
export type End = string | number;

const MONTHS = "january february march april may june july august september october november december".split(
  " ",
);

/** A date, and then perhaps a time of day and a zone. */
const DATE_AND_TIME =
  /^(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? )?(.+?)(?:(?:t|,? )(\d\d?):(\d\d)(:\d\d(?:\.\d+)?)? ?([ap]m)? ?(?:z|utc|gmt)?([+-]\d\d(?::?\d\d)?)?)?$/;

export function parseEnd(text: string): End {
  const value = text.toLowerCase().replace(/\s+/g, " ");
  if (/^(?:forever|never|permanent)$/.test(value)) return "forever";
  const duration = parseDuration(value);
  if (duration !== undefined && duration > 0) return Math.ceil(duration / 1_000);
  const time = /^1\d{9}(?:\d{3})?$/.test(value) ? Number(value.padEnd(13, "0")) : parseTime(value, text);
  if (time === undefined)
    throw new RowProblem(
      `until: expected a date such as 2027-01-31, a duration such as 7d, or forever, got ${quote(text)}`,
    );
  return new Date(time).toISOString();
}

const pad = (value: number | string): string => `${value}`.padStart(2, "0");

function parseTime(value: string, original: string): number | undefined {
  const [, dateText = "", hour = "0", minute = "00", second = "", half, zone = "Z"] =
    DATE_AND_TIME.exec(value) ?? [];
  const date = splitDate(dateText, original);
  if (date === undefined || (half !== undefined && Number(hour) > 12)) return undefined;
  const hours = half === undefined ? hour : (Number(hour) % 12) + (half === "pm" ? 12 : 0);
  const offset = zone.length === 3 ? `${zone}:00` : zone;
  return parseDate(`${date.map(pad).join("-")}T${pad(hours)}:${minute}${second}${offset}`);
}

/** Returns the year, the month and the day. */
function splitDate(text: string, original: string): readonly (number | string)[] | undefined {
  const yearFirst = /^(\d{4})[-/.](\d\d?)[-/.](\d\d?)$/.exec(text) ?? /^(20\d\d)(\d\d)(\d\d)$/.exec(text);
  if (yearFirst !== null) return yearFirst.slice(1);
  const [, first = "", separator, second = "", year] =
    /^(\d\d?|[a-z]{3,})\.?([-/. ])(\d\d?|[a-z]{3,})\.?,?[-/. ](\d{4}|\d\d)$/.exec(text) ?? [];
  if (year === undefined) return undefined;
  const findMonth = (name: string): number => MONTHS.findIndex((month) => month.startsWith(name)) + 1;
  if (findMonth(first) > 0) return [year.padStart(4, "20"), findMonth(first), second];
  if (findMonth(second) > 0) return [year.padStart(4, "20"), findMonth(second), first];
  // With two digits, any of the three numbers could be the year.
  if (year.length === 2) return undefined;
  // No country that writes dots puts the month first.
  if (separator === "." || Number(first) > 12 || Number(first) === Number(second))
    return [year, second, first];
  if (Number(second) > 12) return [year, first, second];
  throw new RowProblem(
    `until: the day and the month of ${quote(original)} could be either way round. Write the date as YYYY-MM-DD`,
  );
}

/** @param hasDecimalComma true if `1,500` could mean one and a half */
export function parseLimitCell(text: string, hasDecimalComma: boolean): number {
  const grouped = hasDecimalComma ? /^\d{1,3}(?:[\s'’_]\d{3})+$/ : /^\d{1,3}(?:[\s'’_,]\d{3})+$/;
  const whole = text.replace(/[.,]00?$/, "");
  if (/^\d+$/.test(whole) || grouped.test(whole)) return Number(whole.replace(/\D/g, ""));
  throw new RowProblem(
    `limit: expected a whole number without separators, such as 50000, got ${quote(text)}`,
  );
}

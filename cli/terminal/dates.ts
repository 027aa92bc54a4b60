/** Reads dates and times as servers, people and spreadsheets write them, for imports and for logs. */
import { type EpochMs, epochMs } from "../../shared/time.ts";

/** The order of the day and the month in a date such as 03/11/2026, which depends on the country. */
export type DateOrder = "dayFirst" | "monthFirst";

/** The time under each order, or `undefined` if that date does not exist. Most formats have the same time under both. */
export type Readings = Readonly<Record<DateOrder, EpochMs | undefined>>;

export interface DateTime extends Readings {
  readonly hasSeconds: boolean;
  readonly hasFraction: boolean;
}

const CLOCK = String.raw`(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?\s?([ap]m)?`;
const ZONE = String.raw`\s?(?:z|utc|gmt)?(?:([+-])([01]\d|2[0-3])(?::?([0-5]\d))?)?`;
/** Apache and nginx put `:` before the time of day, and Kibana puts `@` there. */
const DATE_AND_TIME = new RegExp(`^(.{6,40}?)(?:(?:[t:]|,? (?:@ )?)${CLOCK}${ZONE})?$`, "i");

/** Reads a time without a zone as UTC. Returns `undefined` for an unknown format, and for a date that does not exist. */
export function parseDateTime(text: string): DateTime | undefined {
  const match = DATE_AND_TIME.exec(text);
  if (match === null) {
    return undefined;
  }

  const { dayFirst, monthFirst } = parseDateOnce(match[1] as string);
  const clockMs = parseClock(match);
  if (clockMs === undefined || (dayFirst ?? monthFirst) === undefined) {
    return undefined;
  }
  return {
    dayFirst: dayFirst === undefined ? undefined : epochMs(dayFirst + clockMs),
    monthFirst: monthFirst === undefined ? undefined : epochMs(monthFirst + clockMs),
    hasSeconds: match[4] !== undefined,
    hasFraction: match[5] !== undefined,
  };
}

/** Returns the only order in which the date exists, as in 11/23/2026. */
export function findOnlyOrder({ dayFirst, monthFirst }: Readings): DateOrder | undefined {
  if (dayFirst === undefined) {
    return "monthFirst";
  }
  return monthFirst === undefined ? "dayFirst" : undefined;
}

/**
 * Returns `undefined` if the date is ambiguous.
 * @param order the order of the other dates in the same file, if it is known
 */
export function selectTime(readings: Readings, order?: DateOrder): EpochMs | undefined {
  const known = readings.dayFirst === readings.monthFirst ? "dayFirst" : (findOnlyOrder(readings) ?? order);
  return known && readings[known];
}

/** Returns the milliseconds since midnight in UTC. */
function parseClock(match: RegExpExecArray): number | undefined {
  const { 2: hour = 0, 3: minute = 0, 4: second = 0, 5: fraction = "", 6: half } = match;
  if (Number(minute) > 59 || Number(second) > 59 || (half !== undefined && Number(hour) > 12)) {
    return undefined;
  }

  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0);
  const seconds = 3_600 * hours + 60 * Number(minute) + Number(second);
  // ISO 8601 allows 24:00 for the end of a day.
  if (seconds > 86_400) {
    return undefined;
  }

  const { 7: sign, 8: offsetHours = 0, 9: offsetMinutes = 0 } = match;
  const offsetSeconds = (sign === "-" ? -60 : 60) * (60 * Number(offsetHours) + Number(offsetMinutes));
  return 1_000 * (seconds - offsetSeconds) + Number(fraction.padEnd(3, "0").slice(0, 3));
}

let last: { readonly date: string; readonly readings: Readings } | undefined;

/** A log repeats one date for many lines. */
function parseDateOnce(date: string): Readings {
  if (last?.date !== date) {
    last = { date, readings: parseDate(date) };
  }
  return last.readings;
}

const MONTHS = "january february march april may june july august september october november december".split(
  " ",
);

const findMonth = (name: string): number => MONTHS.findIndex((month) => month.startsWith(name)) + 1;

const inBothOrders = (time: EpochMs | undefined): Readings => ({ dayFirst: time, monthFirst: time });

function parseDate(date: string): Readings {
  const text = date.toLowerCase().replace(/^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*,? /, "");
  const yearFirst = /^(\d{4})[-/.](\d\d?)[-/.](\d\d?)$/.exec(text) ?? /^(20\d\d)(\d\d)(\d\d)$/.exec(text);
  if (yearFirst !== null) {
    const [, year = "", month = "", day = ""] = yearFirst;
    return inBothOrders(getMidnight(year, month, day));
  }

  const [, first = "", separator, second = "", year = ""] =
    /^(\d\d?|[a-z]{3,})\.?([-/. ])(\d\d?|[a-z]{3,})\.?,?[-/. ](\d{4}|\d\d)$/.exec(text) ?? [];
  if (year === "") {
    return inBothOrders(undefined);
  }
  if (findMonth(first) > 0) {
    return inBothOrders(getMidnight(year.padStart(4, "20"), findMonth(first), second));
  }
  if (findMonth(second) > 0) {
    return inBothOrders(getMidnight(year.padStart(4, "20"), findMonth(second), first));
  }

  // A year of two digits does not exist here, because any of the three numbers could be the year.
  const [dayFirst, monthFirst] = [getMidnight(year, second, first), getMidnight(year, first, second)];
  // No country that writes dots puts the month first.
  return separator === "." ? inBothOrders(dayFirst) : { dayFirst, monthFirst };
}

function getMidnight(year: string, month: string | number, day: string): EpochMs | undefined {
  const date = new Date(Date.UTC(Number(year), Number(month) - 1, Number(day)));
  // `Date` rolls February 31 over to March 3.
  const exists = Number(year) >= 1_970 && date.getUTCMonth() === Number(month) - 1;
  return exists ? epochMs(date.getTime()) : undefined;
}

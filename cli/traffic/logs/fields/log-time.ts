/** Parses the timestamp formats found in access logs. */
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import { splitDate } from "../../../terminal/dates.ts";

export interface LoggedTime {
  readonly at: EpochMs;
  /**
   * Whether the timestamp has only one-second resolution, so that the request may have arrived at any time in
   * that second.
   */
  readonly wholeSecond: boolean;
}

const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const CLOCK = String.raw`(\d{1,2}):(\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?(?: ?([AP]M))?`;
const ZONE = String.raw`(?: ?(Z|UTC|GMT|[+-]\d{2}:?\d{2}))?`;
/** `order` lists the capture groups of the year, month and day. The groups of the time follow them. */
const DATES = [
  // 17/Dec/2025:09:03:01 +0000
  { pattern: new RegExp(`^(\\d{2})/([A-Z][a-z]{2})/(\\d{4}):${CLOCK}${ZONE}$`), order: [3, 2, 1] },
  // 2025-12-17T09:03:01.5Z, 2025/12/17 09:03:01, 2025-12-17
  {
    pattern: new RegExp(`^(\\d{4})[-/](\\d{2})[-/](\\d{2})(?:[T ]${CLOCK}${ZONE})?$`, "i"),
    order: [1, 2, 3],
  },
  // Wed, 17 Dec 2025 09:03:01 GMT
  {
    pattern: new RegExp(`^(?:[A-Z][a-z]{2}, )?(\\d{1,2}) ([A-Z][a-z]{2}) (\\d{4}) ${CLOCK}${ZONE}$`),
    order: [3, 2, 1],
  },
  // Dec 17, 2025 @ 09:03:01.000
  { pattern: new RegExp(`^([A-Z][a-z]{2}) (\\d{1,2}), (\\d{4}) @ ${CLOCK}${ZONE}$`), order: [3, 1, 2] },
] as const;

/** Any other date, such as 03.11.2026. A plain number is a Unix time. */
const SPREADSHEET_TIME = new RegExp(`^(?!\\d+$)(.{6,32}?)(?:(?:T|,? )${CLOCK}${ZONE})?$`, "i");

/**
 * Formats whose order of day and month depends on the country. Even 17/12/2025 is refused, because a log in that format
 * would lose the first twelve days of each month.
 */
const AMBIGUOUS_DATE = /(?:^| )\d\d?(?:[ /-]\d\d?[ /.-]\d{2,4}|\.\d\d?\.\d\d)\b/;

/** Fast path for the format of most JSON logs. Days 1 to 28 exist in every month and need no validation. */
const SIMPLE_ISO_TIME = /^\d{4}-\d{2}-(?:0[1-9]|1\d|2[0-8])T\d{2}:\d{2}:\d{2}(?:\.\d{1,9})?Z$/;

/**
 * Parses any supported format, as UTC if it has no time zone. Returns `undefined` for an unknown format or a
 * date that does not exist.
 */
export function parseTime(text: string): LoggedTime | undefined {
  const plain = SIMPLE_ISO_TIME.test(text) ? Date.parse(text) : Number.NaN;
  if (!Number.isNaN(plain)) {
    return { at: epochMs(plain), wholeSecond: text.length === 20 };
  }
  for (const { pattern, order } of DATES) {
    const match = pattern.exec(text);
    if (match === null) {
      continue;
    }
    const date = order.map((group) => match[group] ?? "");
    return buildTime(date, match.slice(4));
  }
  const [, dateText, ...clock] = SPREADSHEET_TIME.exec(text) ?? [];
  const date = dateText === undefined || AMBIGUOUS_DATE.test(dateText) ? undefined : splitDate(dateText);
  return typeof date === "object" ? buildTime(date.map(String), clock) : undefined;
}

/** @param groups the capture groups of CLOCK and ZONE */
function buildTime([year, month, day]: readonly string[], groups: readonly string[]): LoggedTime | undefined {
  const [hour = "0", minute = "0", second = "0", fraction, meridiem, zone] = groups;
  const monthIndex = /^\d/.test(month ?? "") ? Number(month) - 1 : MONTHS.indexOf(month ?? "");
  const hours = to24Hours(Number(hour), meridiem);
  if (monthIndex < 0 || hours === undefined || Number(minute) > 59 || Number(second) > 59) {
    return undefined;
  }
  const date = Date.UTC(Number(year), monthIndex, Number(day));
  // `Date` rolls February 31 over to March 3.
  if (new Date(date).getUTCDate() !== Number(day) || monthIndex > 11) {
    return undefined;
  }
  const ms = fraction === undefined ? 0 : Number(fraction.padEnd(3, "0").slice(0, 3));
  const clock = ((hours * 60 + Number(minute) - parseZoneOffsetMinutes(zone)) * 60 + Number(second)) * 1_000;
  return { at: epochMs(date + clock + ms), wholeSecond: fraction === undefined };
}

const COMMON_TIME = /^\d\d\/[A-Z][a-z]{2}\/\d{4}:(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d [+-]\d{4}$/;

/**
 * Returns a faster `parseLoggedTime` for timestamps such as `17/Dec/2025:09:03:01 +0000`. It parses the date
 * and the zone only when they change.
 */
export function createCommonTimeParser(): (stamp: string) => LoggedTime | string {
  let date = "";
  let zone = "";
  let midnight: LoggedTime | string = "";
  return (stamp) => {
    if (!COMMON_TIME.test(stamp)) {
      return parseLoggedTime(stamp);
    }
    if (date === "" || !stamp.startsWith(date) || !stamp.endsWith(zone)) {
      date = stamp.slice(0, 11);
      zone = stamp.slice(21);
      midnight = parseLoggedTime(`${date}:00:00:00 ${zone}`);
    }
    if (typeof midnight === "string") {
      return midnight;
    }
    const seconds =
      3_600 * readTwoDigits(stamp, 12) + 60 * readTwoDigits(stamp, 15) + readTwoDigits(stamp, 18);
    return { at: epochMs(midnight.at + 1_000 * seconds), wholeSecond: true };
  };
}

const readTwoDigits = (text: string, at: number): number =>
  10 * (text.charCodeAt(at) - 48) + text.charCodeAt(at + 1) - 48;

function to24Hours(hour: number, meridiem: string | undefined): number | undefined {
  if (meridiem === undefined) {
    return hour < 24 ? hour : undefined;
  }
  if (hour < 1 || hour > 12) {
    return undefined;
  }
  return (hour % 12) + (meridiem.toUpperCase() === "PM" ? 12 : 0);
}

function parseZoneOffsetMinutes(zone: string | undefined): number {
  const [, sign, hours, minutes] = /^([+-])(\d{2}):?(\d{2})$/.exec(zone ?? "") ?? [];
  if (sign === undefined) {
    return 0;
  }
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
}

/**
 * The years 1990 to 2200 as Unix time in seconds. A number outside this range is not a time, or is in another
 * unit.
 */
const SECONDS_MIN = 631_152_000;
const SECONDS_MAX = 7_258_118_400;

/**
 * Parses a Unix time in seconds, milliseconds, microseconds or nanoseconds. The unit is inferred from the
 * magnitude.
 */
export function parseEpoch(value: number): LoggedTime | undefined {
  for (const perSecond of [1, 1e3, 1e6, 1e9]) {
    const seconds = value / perSecond;
    if (seconds >= SECONDS_MIN && seconds <= SECONDS_MAX) {
      return {
        at: epochMs(Math.round(seconds * 1_000)),
        wholeSecond: perSecond === 1 && Number.isInteger(value),
      };
    }
  }
  return undefined;
}

/** Parses a log's time field. Returns the reason as a string if the value is unusable. */
export function parseLoggedTime(value: string | number): LoggedTime | string {
  if (typeof value === "number") {
    return parseEpoch(value) ?? "an invalid timestamp";
  }
  const text = value.startsWith("[") ? value.slice(1, -1) : value;
  const time = parseTime(text);
  if (time !== undefined) {
    return /\d:\d{2}:\d{2}/.test(text) ? time : "a timestamp without seconds";
  }
  // A spreadsheet in a German locale writes a decimal comma: 1768202820,12.
  if (/^\d+([.,]\d+)?$/.test(text)) {
    const epochTime = parseEpoch(Number(text.replace(",", ".")));
    if (epochTime === undefined) {
      return "an invalid timestamp";
    }
    return { ...epochTime, wholeSecond: epochTime.wholeSecond && !/[.,]/.test(text) };
  }
  if (/^\d+([.,]\d+)?E\+?\d+$/i.test(text)) {
    return "a timestamp that a spreadsheet rounded, such as 1.7682E+18";
  }
  if (AMBIGUOUS_DATE.test(text)) {
    return "an ambiguous date such as 01/12/2026: write it as 2026-01-12";
  }
  return "an invalid timestamp";
}

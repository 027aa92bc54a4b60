/** Parses the timestamp formats found in access logs. */
import { type EpochMs, epochMs } from "../../../../shared/time.ts";
import { parseDateTime, type Readings } from "../../../terminal/dates.ts";

export interface LoggedTime {
  readonly at: EpochMs;
  /**
   * Whether the timestamp has only one-second resolution, so that the request may have arrived at any time in
   * that second.
   */
  readonly wholeSecond: boolean;
  /** Set if `at` depends on the order of day and month, which `DateOrderResolver` finds out. */
  readonly readings?: Readings;
}

export const AMBIGUOUS_DATE = "an ambiguous date such as 01/12/2026: write it as 2026-01-12";

/** Any of the three numbers could be the year. */
const SHORT_DATE = /(?:^| )\d\d?[ /.-]\d\d?[ /.-]\d\d\b/;

/** Fast path for the format of most JSON logs. Days 1 to 28 exist in every month and need no validation. */
const SIMPLE_ISO_TIME = /^\d{4}-\d{2}-(?:0[1-9]|1\d|2[0-8])T\d{2}:\d{2}:\d{2}(?:\.\d{1,9})?Z$/;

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
  const plain = SIMPLE_ISO_TIME.test(text) ? Date.parse(text) : Number.NaN;
  if (!Number.isNaN(plain)) {
    return { at: epochMs(plain), wholeSecond: text.length === 20 };
  }

  // A spreadsheet in a German locale writes a decimal comma: 1768202820,12.
  if (/^\d+([.,]\d+)?$/.test(text)) {
    const epochTime = parseEpoch(Number(text.replace(",", ".")));
    if (epochTime === undefined) {
      return "an invalid timestamp";
    }
    return { ...epochTime, wholeSecond: epochTime.wholeSecond && !/[.,]/.test(text) };
  }

  const time = parseDateTime(text);
  if (time === undefined) {
    return describeInvalidTime(text);
  }
  if (!time.hasSeconds) {
    return "a timestamp without seconds";
  }
  const { dayFirst, monthFirst, hasFraction } = time;
  const logged = { at: (dayFirst ?? monthFirst) as EpochMs, wholeSecond: !hasFraction };
  return dayFirst === monthFirst ? logged : { ...logged, readings: { dayFirst, monthFirst } };
}

function describeInvalidTime(text: string): string {
  if (/^\d+([.,]\d+)?E\+?\d+$/i.test(text)) {
    return "a timestamp that a spreadsheet rounded, such as 1.7682E+18";
  }
  return SHORT_DATE.test(text) ? AMBIGUOUS_DATE : "an invalid timestamp";
}

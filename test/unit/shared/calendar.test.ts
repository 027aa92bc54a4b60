/** Compares calendar days and months with known instants, and with the platform's local time. */
import * as fc from "fast-check";
import { afterEach, describe, expect, it, vi } from "vitest";
import {
  CALENDAR_UNITS,
  type CalendarUnit,
  getCalendarAlignment,
  getCalendarWindow,
  getUsageExpiry,
  isTimeZone,
  MAX_WINDOW_LENGTH,
  MIN_WINDOW_LENGTH,
  snapToWindowEnd,
} from "../../../shared/calendar.ts";
import { durationMs, epochMs, windowAt, windowEnd, windowStart } from "../../../shared/time.ts";
import { cases } from "../../length.ts";

const HOUR = 3_600_000;

/** Returns the start and end of the window that contains `at`, in UTC, and its length in hours. */
function describeWindow(unit: CalendarUnit, timeZone: string, at: string): readonly [string, string, number] {
  const { start, end } = getCalendarWindow({ unit, timeZone }, epochMs(Date.parse(at)));
  const text = (time: number): string => new Date(time).toISOString().slice(0, 16);
  return [text(start), text(end), (end - start) / HOUR];
}

describe("a calendar window", () => {
  it.each<[CalendarUnit, string, string, string, string, number]>([
    ["month", "UTC", "2028-02-29T23:59:59.999Z", "2028-02-01T00:00", "2028-03-01T00:00", 29 * 24],
    // Summer time begins on 28 March, and ends on 31 October.
    ["month", "Europe/Berlin", "2027-03-28T01:30Z", "2027-02-28T23:00", "2027-03-31T22:00", 31 * 24 - 1],
    ["month", "Europe/Berlin", "2027-10-31T00:30Z", "2027-09-30T22:00", "2027-10-31T23:00", 31 * 24 + 1],
    ["day", "Europe/Berlin", "2027-03-28T12:00Z", "2027-03-27T23:00", "2027-03-28T22:00", 23],
    ["day", "Asia/Kolkata", "2027-07-01T18:29Z", "2027-06-30T18:30", "2027-07-01T18:30", 24],
    // There was no 30 December 2011.
    ["month", "Pacific/Apia", "2011-12-15T00:00Z", "2011-12-01T10:00", "2011-12-31T10:00", 30 * 24],
    ["day", "Pacific/Apia", "2011-12-30T09:59Z", "2011-12-29T10:00", "2011-12-30T10:00", 24],
    ["day", "Pacific/Apia", "2011-12-30T10:00Z", "2011-12-30T10:00", "2011-12-31T10:00", 24],
    // Clocks went from 0:00 to 1:00, and from 24:00 back to 23:00.
    ["day", "America/Sao_Paulo", "2018-11-04T12:00Z", "2018-11-04T03:00", "2018-11-05T02:00", 23],
    ["day", "America/Sao_Paulo", "2018-02-18T02:30Z", "2018-02-17T02:00", "2018-02-18T03:00", 25],
  ])("of one %s in %s that contains %s runs from %s to %s", (unit, timeZone, at, start, end, hours) => {
    expect(describeWindow(unit, timeZone, at)).toEqual([start, end, hours]);
  });

  it("does not restart if clocks are set back across midnight", () => {
    // In Newfoundland, clocks were set back at 0:01.
    const calendar = { unit: "day", timeZone: "America/St_Johns" } as const;
    const midnight = Date.parse("2010-11-07T02:30Z");
    const minutes = Array.from({ length: 180 }, (_, minute) => epochMs(midnight + (minute - 60) * 60_000));
    const found = minutes.map((at) => [at, getCalendarWindow(calendar, at)] as const);
    for (const [at, { start, end }] of found) {
      expect(at >= start && at < end).toBe(true);
    }
    expect(new Set(found.map(([, { index }]) => index)).size).toBe(2);
  });
});

describe("any day or month", () => {
  const ZONES = Intl.supportedValuesOf("timeZone");
  const instants = fc
    .integer({ min: Date.UTC(2012, 0, 1), max: Date.UTC(2050, 0, 1) })
    .map((time) => epochMs(time));
  afterEach(() => {
    vi.unstubAllEnvs();
  });

  it("starts and ends at midnight in the time zone's local time", async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom("UTC", ...ZONES),
        fc.constantFrom<CalendarUnit>("day", "month"),
        instants,
        (timeZone, unit, at) => {
          vi.stubEnv("TZ", timeZone);
          const local = new Date(at);
          const [year, month, day] = [local.getFullYear(), local.getMonth(), local.getDate()];
          const [start, end] =
            unit === "month"
              ? [new Date(year, month, 1), new Date(year, month + 1, 1)]
              : [new Date(year, month, day), new Date(year, month, day + 1)];
          const found = getCalendarWindow({ unit, timeZone }, at);
          expect([found.start, found.end]).toEqual([start.getTime(), end.getTime()]);
        },
      ),
      { numRuns: cases(1_000) },
    );
  });

  it("has an alignment that owners of every release can read, and a consecutive index", async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom(...ZONES),
        fc.constantFrom(...CALENDAR_UNITS.filter((unit) => unit !== "forever")),
        instants,
        (timeZone, unit, at) => {
          const calendar = { unit, timeZone };
          const { start, end, index } = getCalendarWindow(calendar, at);
          const alignment = getCalendarAlignment(calendar, at);
          expect(alignment.offsetMs).toBeGreaterThanOrEqual(0);
          expect(windowAt(alignment, at)).toBe(index);
          expect([windowStart(alignment, index), windowEnd(alignment, index)]).toEqual([start, end]);
          expect(getCalendarWindow(calendar, end)).toMatchObject({ start: end, index: index + 1 });
          expect(end - start).toBeLessThanOrEqual(MAX_WINDOW_LENGTH[unit]);
          expect(end - start).toBeGreaterThanOrEqual(MIN_WINDOW_LENGTH[unit]);
        },
      ),
      { numRuns: cases(1_000) },
    );
  });
});

describe("a reported reset time", () => {
  const calendar = { unit: "month", timeZone: "UTC" } as const;
  const end = Date.UTC(2027, 2, 1);

  it("snaps to the end of the calendar window if it is less than a second later", () => {
    const snapped = [-1, 0, 1, 150, 999, 1_000].map(
      (late) => snapToWindowEnd(calendar, epochMs(end + late)) - end,
    );
    expect(snapped).toEqual([-1, 0, 0, 0, 0, 1_000]);
    expect(snapToWindowEnd(undefined, epochMs(end + 150))).toBe(end + 150);
  });

  it("is the end of the calendar window if no owner has replied, or one window from now for other rules", () => {
    const window = durationMs(1_000);
    expect(getUsageExpiry({ window, calendar }, epochMs(end - 1))).toBe(end);
    expect(getUsageExpiry({ window }, epochMs(end))).toBe(end + 1_000);
  });
});

it("isTimeZone accepts only the time zones that the platform knows", () => {
  const names = ["Europe/Berlin", "europe/berlin", "UTC", "Europe/Atlantis", "", "Berlin", "UTC+2"];
  expect(names.map(isTimeZone)).toEqual([true, true, true, false, false, false, false]);
});

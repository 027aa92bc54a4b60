/** Compares period boundaries with Temporal, and tests the formats of an anchor. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  CALENDAR_UNITS,
  type CalendarUnit,
  type ClientCalendar,
  getCalendarAlignment,
  getCalendarWindow,
  MAX_WINDOW_LENGTH,
  MIN_WINDOW_LENGTH,
} from "../../../../shared/calendar.ts";
import { parseAnchor } from "../../../../shared/isolate/anchor.ts";
import { epochMs, windowEnd, windowStart } from "../../../../shared/time.ts";
import { listBoundaries } from "../../../../simulation/simulator/periods/calendar.ts";
import { cases } from "../../../length.ts";
import "../../support/seed.ts";

const HOUR = 3_600_000;
/** Clocks in Havana and Santiago change at midnight, and those on Lord Howe Island by half an hour. */
const ZONES = [
  ...["UTC", "Europe/Berlin", "America/New_York", "America/Havana", "America/Santiago", "America/St_Johns"],
  ...["Asia/Kathmandu", "Pacific/Chatham", "Pacific/Kiritimati", "Pacific/Pago_Pago", "Australia/Lord_Howe"],
];

const buildCalendar = (unit: CalendarUnit, timeZone: string, anchor?: unknown): ClientCalendar =>
  anchor === undefined ? { unit, timeZone } : (parseAnchor(anchor, { unit, timeZone }) as ClientCalendar);

function listEnds(calendar: ClientCalendar, from: string, count: number): string[] {
  let at = epochMs(Date.parse(from));
  return Array.from({ length: count }, () => {
    at = getCalendarWindow(calendar, at).end;
    return new Date(at).toISOString().slice(0, 16);
  });
}

describe("period boundaries", () => {
  const anchors = fc
    .record({
      year: fc.integer({ min: 2020, max: 2036 }),
      month: fc.oneof(fc.integer({ min: 1, max: 12 }), fc.constant(2)),
      day: fc.oneof(fc.integer({ min: 1, max: 31 }), fc.integer({ min: 28, max: 31 })),
      hour: fc.oneof(fc.nat(3), fc.nat(23)),
      minute: fc.oneof(fc.constant(0), fc.nat(59)),
      millisecond: fc.constantFrom(0, 1, 999),
    })
    .map((fields) => Temporal.PlainDateTime.from(fields).toString());
  const scenarios = fc
    .record({
      unit: fc.constantFrom(...CALENDAR_UNITS.filter((unit) => unit !== "forever")),
      timeZone: fc.constantFrom(...ZONES),
      anchor: fc.option(anchors, { nil: undefined }),
      // The years around 2100, which is no leap year, are included.
      time: fc.oneof(
        fc.integer({ min: Date.UTC(2020, 0), max: Date.UTC(2040, 0) }),
        fc.integer({ min: Date.UTC(2096, 0), max: Date.UTC(2101, 0) }),
      ),
      beforeClockChangeMs: fc.option(fc.oneof(fc.nat(3 * HOUR), fc.nat(48 * HOUR)), {
        nil: undefined,
        freq: 2,
      }),
    })
    // The reference assumes that clocks change by whole hours. A test below has the hours on Lord Howe Island.
    .filter(({ unit, timeZone }) => unit !== "hour" || timeZone !== "Australia/Lord_Howe")
    .map(({ time, beforeClockChangeMs, ...scenario }) => {
      const zoned = Temporal.Instant.fromEpochMilliseconds(time).toZonedDateTimeISO(scenario.timeZone);
      const change = beforeClockChangeMs === undefined ? null : zoned.getTimeZoneTransition("next");
      return {
        ...scenario,
        at: change === null ? time : change.epochMilliseconds - (beforeClockChangeMs ?? 0),
      };
    });

  it("agree with Temporal across leap years, month ends and clock changes", async () => {
    await fc.assert(
      fc.property(scenarios, ({ unit, timeZone, anchor, at }) => {
        const calendar = buildCalendar(unit, timeZone, anchor);
        const boundaries = listBoundaries(unit, timeZone, anchor, at, 4);
        expect(getCalendarWindow(calendar, epochMs(at))).toMatchObject({
          start: boundaries[0],
          end: boundaries[1],
        });
        for (const [position, end] of boundaries.slice(1).entries()) {
          const start = boundaries[position] as number;
          const window = getCalendarWindow(calendar, epochMs(start));
          expect([window.start, window.end]).toEqual([start, end]);
          expect(getCalendarWindow(calendar, epochMs(end - 1))).toEqual(window);
          expect(end - start).toBeGreaterThanOrEqual(MIN_WINDOW_LENGTH[unit]);
          expect(end - start).toBeLessThanOrEqual(MAX_WINDOW_LENGTH[unit]);
          const alignment = getCalendarAlignment(calendar, epochMs(start));
          expect(alignment.offsetMs).toBeGreaterThanOrEqual(0);
          expect([windowStart(alignment, window.index), windowEnd(alignment, window.index)]).toEqual([
            start,
            end,
          ]);
        }
      }),
      { numRuns: cases(3_000) },
    );
  });

  it.each<[string, CalendarUnit, string, string | undefined, string, string[]]>([
    [
      "a monthly anchor on the 31st",
      "month",
      "UTC",
      "2027-12-31",
      "2028-01-31",
      ["2028-02-29T00:00", "2028-03-31T00:00", "2028-04-30T00:00"],
    ],
    [
      "a yearly anchor on 29 February",
      "year",
      "UTC",
      "2024-02-29",
      "2026-06-01",
      ["2027-02-28T00:00", "2028-02-29T00:00"],
    ],
    [
      "a week without an anchor",
      "week",
      "Europe/Berlin",
      undefined,
      "2027-03-20",
      ["2027-03-21T23:00", "2027-03-28T22:00"],
    ],
    [
      "an anchor at a time that a clock change skips",
      "day",
      "Europe/Berlin",
      "2027-01-01T02:30",
      "2027-03-27T12:00Z",
      ["2027-03-28T01:30", "2027-03-29T00:30"],
    ],
    [
      "an anchor at a time that a clock change repeats",
      "day",
      "Europe/Berlin",
      "2027-01-01T02:30",
      "2027-10-30T12:00Z",
      ["2027-10-31T00:30", "2027-11-01T01:30"],
    ],
    [
      "clocks that go forward by half an hour",
      "hour",
      "Australia/Lord_Howe",
      undefined,
      "2027-10-02T14:00Z",
      ["2027-10-02T14:30", "2027-10-02T15:30", "2027-10-02T16:00"],
    ],
    [
      "clocks that go back by half an hour",
      "hour",
      "Australia/Lord_Howe",
      undefined,
      "2027-04-03T13:30Z",
      ["2027-04-03T14:00", "2027-04-03T15:30"],
    ],
  ])("are correct for %s", (_, unit, timeZone, anchor, from, ends) => {
    expect(listEnds(buildCalendar(unit, timeZone, anchor), from, ends.length)).toEqual(ends);
  });
});

describe("an anchor", () => {
  const parse = (value: unknown) => parseAnchor(value, { unit: "month", timeZone: "Europe/Berlin" })?.anchor;

  it("means the same local time in every form", () => {
    const instant = "2026-07-30T22:00:00Z";
    const forms = [new Date(instant), Date.parse(instant) + 0.5, instant, "2026-07-30T18:00:00.000000-04:00"];
    // PostgreSQL prints the first offset, and `strftime` the second.
    forms.push(
      "2026-07-30 22:00:00+00",
      "2026-07-31T03:30:00+0530",
      "2026-07-30 18:00-04",
      "2026-07-30t22:00z",
    );
    for (const form of [...forms, "2026-07-31", "2026-07-31T00:00", "2026-07-31 00:00:00"]) {
      expect(parse(form), String(form)).toBe(Date.UTC(2026, 6, 31));
    }
  });

  it.each<unknown>([
    ...[
      "",
      "2026-02-29",
      "2026-04-31",
      "2026-13-01",
      "2026-01-31T25:00",
      "2026-01-31T10:00+01:",
      "2026-01-31T10:00+25",
      "31.01.2026",
      "1769817600000",
      "1979-12-31",
    ],
    ...[1_769_817_600, 1_769_817_600_000_000, Number.NaN, new Date(Number.NaN), true, {}, null],
  ])("%j is invalid", (value) => expect(parse(value)).toBeUndefined());
});

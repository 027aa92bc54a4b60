/**
 * Calendar windows: days and months, from midnight to midnight in a time zone. Their lengths differ, because
 * months do, and so do days on which clocks change.
 *
 * Converting a time to a time zone takes some µs, so each zone remembers its latest windows.
 */
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  epochMs,
  formatDuration,
  type WindowGrid,
} from "./time.ts";

export const CALENDAR_UNITS = ["day", "month"] as const;
export type CalendarUnit = (typeof CALENDAR_UNITS)[number];

export interface Calendar {
  readonly unit: CalendarUnit;
  /** An IANA name. */
  readonly timeZone: string;
}

export interface CalendarWindow {
  readonly start: EpochMs;
  readonly end: EpochMs;
  /** Increases by one with each window. */
  readonly index: number;
}

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

/** Clocks change by at most three hours (in Antarctica/Casey). */
export const LONGEST: Readonly<Record<CalendarUnit, DurationMs>> = {
  day: durationMs(DAY + 3 * HOUR),
  month: durationMs(31 * DAY + 3 * HOUR),
};
/** Only the rules check reads it: written so, it is left out of the Worker. */
export const SHORTEST: Readonly<Record<CalendarUnit, DurationMs>> = /* @__PURE__ */ (() => ({
  day: durationMs(DAY - 3 * HOUR),
  month: durationMs(28 * DAY - 3 * HOUR),
}))();

/**
 * Windows are counted from 2000 (days) and 1980 (months). Counted from 1970, index × length could exceed the
 * time since 1970 for a long window, and its grid would need a negative offset.
 */
const FIRST: Readonly<Record<CalendarUnit, number>> = {
  day: Date.UTC(2000, 0, 1) / DAY,
  month: (1980 - 1970) * 12,
};

/** The largest possible offset from UTC. */
const OFFSET_MAX = 16 * HOUR;
/**
 * Remembered windows for each zone and unit. Nearly all spending belongs to the current or the previous one.
 */
const REMEMBERED = 4;

interface Zone {
  readonly clock: Intl.DateTimeFormat;
  /** Most recently found first. */
  readonly days: CalendarWindow[];
  readonly months: CalendarWindow[];
}

const zones = new Map<string, Zone>();

/** Throws for an unknown time zone. */
function openZone(timeZone: string): Zone {
  const clock = new Intl.DateTimeFormat("en-u-ca-gregory-nu-latn", {
    ...{ timeZone, year: "numeric", month: "numeric", day: "numeric" },
  });
  const zone: Zone = { clock, days: [], months: [] };
  zones.set(timeZone, zone);
  return zone;
}

/** True if the platform knows the time zone. */
export function isTimeZone(name: string): boolean {
  // Most rules use UTC, and opening a zone takes as long as reading all rules.
  if (name === "UTC") return true;
  try {
    return zones.has(name) || openZone(name) !== undefined;
  } catch {
    return false;
  }
}

/** The window that contains `at`. Throws for an unknown time zone. */
export function calendarWindow({ unit, timeZone }: Calendar, at: EpochMs): CalendarWindow {
  const zone = zones.get(timeZone) ?? openZone(timeZone);
  const known = unit === "day" ? zone.days : zone.months;
  for (let place = 0; place < known.length; place++) {
    const window = known[place] as CalendarWindow;
    if (at >= window.start && at < window.end) return window;
  }
  return remember(findWindow(zone.clock, unit, at), known);
}

/** The window with this index. */
export function calendarWindowOf({ unit, timeZone }: Calendar, index: number): CalendarWindow {
  const { clock, days, months } = zones.get(timeZone) ?? openZone(timeZone);
  const known = unit === "day" ? days : months;
  const found = known.find((window) => window.index === index);
  if (found !== undefined) return found;
  return remember({ start: startOf(clock, unit, index), end: startOf(clock, unit, index + 1), index }, known);
}

function remember(window: CalendarWindow, known: CalendarWindow[]): CalendarWindow {
  known.unshift(window);
  if (known.length > REMEMBERED) known.pop();
  return window;
}

function findWindow(clock: Intl.DateTimeFormat, unit: CalendarUnit, at: EpochMs): CalendarWindow {
  let index = indexOf(clock, unit, at);
  let [start, end] = [startOf(clock, unit, index), startOf(clock, unit, index + 1)];
  // If clocks are set back across midnight, the same day is shown twice.
  for (; start > at; index -= 1) [start, end] = [startOf(clock, unit, index - 1), start];
  for (; end <= at; index += 1) [start, end] = [end, startOf(clock, unit, index + 2)];
  return { start, end, index };
}

/** The index of the day or month that clocks in the zone show at this time. */
function indexOf(clock: Intl.DateTimeFormat, unit: CalendarUnit, at: number): number {
  const shown = { year: 0, month: 0, day: 0 };
  for (const { type, value } of clock.formatToParts(at))
    if (type === "year" || type === "month" || type === "day") shown[type] = Number(value);
  const { year, month, day } = shown;
  const since1970 = unit === "month" ? (year - 1970) * 12 + month - 1 : Date.UTC(year, month - 1, day) / DAY;
  return since1970 - FIRST[unit];
}

/**
 * The first second at which clocks show this day or month, or a later one. A clock change can skip midnight.
 */
function startOf(clock: Intl.DateTimeFormat, unit: CalendarUnit, index: number): EpochMs {
  const since1970 = index + FIRST[unit];
  const inUtc = unit === "month" ? Date.UTC(1970, since1970, 1) : since1970 * DAY;
  let [before, from] = [(inUtc - OFFSET_MAX) / 1_000, (inUtc + OFFSET_MAX) / 1_000];
  while (from - before > 1) {
    const middle = Math.floor((before + from) / 2);
    if (indexOf(clock, unit, middle * 1_000) >= index) from = middle;
    else before = middle;
  }
  return epochMs(from * 1_000);
}

/**
 * A regular grid in which the window with this index equals the calendar window. Its other windows do not
 * match.
 */
export function gridAround({ start, end, index }: CalendarWindow): WindowGrid {
  const lengthMs = between(start, end);
  return { lengthMs, offsetMs: durationMs(start - index * lengthMs) };
}

/** The same for the window that contains `at`. */
export const calendarGrid = (calendar: Calendar, at: EpochMs): WindowGrid =>
  gridAround(calendarWindow(calendar, at));

/** A rule's windows as sent to owners. */
export interface Windows {
  readonly grid: WindowGrid;
  readonly calendar?: Calendar | undefined;
}

/** A grid that is correct for the window containing `at`. */
export const gridAt = ({ grid, calendar }: Windows, at: EpochMs): WindowGrid =>
  calendar === undefined ? grid : calendarGrid(calendar, at);

/** The longest possible window. */
export const longestWindow = ({ grid, calendar }: Windows): DurationMs =>
  calendar === undefined ? grid.lengthMs : LONGEST[calendar.unit];

/** A rule's windows. */
export interface Windowed {
  /** For calendar windows, the longest possible length. */
  readonly window: DurationMs;
  readonly calendar?: Calendar | undefined;
}

/** The window as written in rules: `1m` or `month`. */
export const windowName = ({ window, calendar }: Windowed): string =>
  calendar?.unit ?? formatDuration(window);

/** When spending up to `at` stops counting, as far as an isolate can tell without the owner. */
export const overAt = ({ window, calendar }: Windowed, at: EpochMs): EpochMs =>
  calendar === undefined ? after(at, window) : calendarWindow(calendar, at).end;

/** The longest expected delay of an owner's message, in ms. */
const WAY_MAX = 1_000;

/**
 * Corrects a time that was received as a duration and is therefore late by the message's delay. If a calendar
 * window has just ended, its end was meant.
 */
export function toldTime(calendar: Calendar | undefined, at: EpochMs): EpochMs {
  if (calendar === undefined) return at;
  const { end } = calendarWindow(calendar, epochMs(at - WAY_MAX));
  return end < at ? end : at;
}

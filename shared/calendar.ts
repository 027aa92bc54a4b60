/**
 * Calendar windows: days and months, from midnight to midnight in a time zone. Their lengths vary, because
 * months differ and because clock changes make some days longer or shorter.
 *
 * Converting a time to a time zone takes a few µs, so each zone caches its latest windows.
 */
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  epochMs,
  formatDuration,
  type WindowAlignment,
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
export const MAX_WINDOW_LENGTH: Readonly<Record<CalendarUnit, DurationMs>> = {
  day: durationMs(DAY + 3 * HOUR),
  month: durationMs(31 * DAY + 3 * HOUR),
};
/** Only rule validation reads this. The pure annotation lets the bundler drop it from the Worker. */
export const MIN_WINDOW_LENGTH: Readonly<Record<CalendarUnit, DurationMs>> = /* @__PURE__ */ (() => ({
  day: durationMs(DAY - 3 * HOUR),
  month: durationMs(28 * DAY - 3 * HOUR),
}))();

/**
 * Window indexes start in 2000 (days) and 1980 (months). If they started in 1970, index × length could exceed
 * the Unix time for a long window, and its alignment would need a negative offset.
 */
const INDEX_ORIGIN: Readonly<Record<CalendarUnit, number>> = {
  day: Date.UTC(2000, 0, 1) / DAY,
  month: (1980 - 1970) * 12,
};

/** The largest possible offset from UTC. */
const OFFSET_MAX = 16 * HOUR;
/**
 * The number of cached windows per zone and unit. Nearly all usage falls in the current or the previous
 * window.
 */
const CACHED_WINDOWS = 4;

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

/** Returns true if the platform knows the time zone. */
export function isTimeZone(name: string): boolean {
  // Most rules use UTC, and opening a zone takes as long as parsing all rules.
  if (name === "UTC") return true;
  try {
    return zones.has(name) || openZone(name) !== undefined;
  } catch {
    return false;
  }
}

/** The window that contains `at`. Throws for an unknown time zone. */
export function getCalendarWindow({ unit, timeZone }: Calendar, at: EpochMs): CalendarWindow {
  const zone = zones.get(timeZone) ?? openZone(timeZone);
  const cached = unit === "day" ? zone.days : zone.months;
  for (let i = 0; i < cached.length; i++) {
    const window = cached[i] as CalendarWindow;
    if (at >= window.start && at < window.end) return window;
  }
  return cacheWindow(findWindow(zone.clock, unit, at), cached);
}

/** The window with this index. */
export function getCalendarWindowByIndex({ unit, timeZone }: Calendar, index: number): CalendarWindow {
  const { clock, days, months } = zones.get(timeZone) ?? openZone(timeZone);
  const cached = unit === "day" ? days : months;
  const found = cached.find((window) => window.index === index);
  if (found !== undefined) return found;
  return cacheWindow(
    { start: findWindowStart(clock, unit, index), end: findWindowStart(clock, unit, index + 1), index },
    cached,
  );
}

function cacheWindow(window: CalendarWindow, cached: CalendarWindow[]): CalendarWindow {
  cached.unshift(window);
  if (cached.length > CACHED_WINDOWS) cached.pop();
  return window;
}

function findWindow(clock: Intl.DateTimeFormat, unit: CalendarUnit, at: EpochMs): CalendarWindow {
  let index = getWindowIndex(clock, unit, at);
  let [start, end] = [findWindowStart(clock, unit, index), findWindowStart(clock, unit, index + 1)];
  // If clocks are set back across midnight, the same date occurs twice.
  for (; start > at; index -= 1) [start, end] = [findWindowStart(clock, unit, index - 1), start];
  for (; end <= at; index += 1) [start, end] = [end, findWindowStart(clock, unit, index + 2)];
  return { start, end, index };
}

/** The index of the day or month that clocks in the zone show at this time. */
function getWindowIndex(clock: Intl.DateTimeFormat, unit: CalendarUnit, at: number): number {
  const date = { year: 0, month: 0, day: 0 };
  for (const { type, value } of clock.formatToParts(at))
    if (type === "year" || type === "month" || type === "day") date[type] = Number(value);
  const { year, month, day } = date;
  const since1970 = unit === "month" ? (year - 1970) * 12 + month - 1 : Date.UTC(year, month - 1, day) / DAY;
  return since1970 - INDEX_ORIGIN[unit];
}

/**
 * The first second at which clocks show this day or month, or a later one. A clock change can skip midnight.
 */
function findWindowStart(clock: Intl.DateTimeFormat, unit: CalendarUnit, index: number): EpochMs {
  const since1970 = index + INDEX_ORIGIN[unit];
  const inUtc = unit === "month" ? Date.UTC(1970, since1970, 1) : since1970 * DAY;
  let [low, high] = [(inUtc - OFFSET_MAX) / 1_000, (inUtc + OFFSET_MAX) / 1_000];
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (getWindowIndex(clock, unit, middle * 1_000) >= index) high = middle;
    else low = middle;
  }
  return epochMs(high * 1_000);
}

/**
 * Returns a fixed-length alignment in which the window with this index equals the calendar window. The
 * alignment is not valid for other windows.
 */
export function alignToWindow({ start, end, index }: CalendarWindow): WindowAlignment {
  const lengthMs = between(start, end);
  return { lengthMs, offsetMs: durationMs(start - index * lengthMs) };
}

/** Returns the alignment of the calendar window that contains `at`. */
export const getCalendarAlignment = (calendar: Calendar, at: EpochMs): WindowAlignment =>
  alignToWindow(getCalendarWindow(calendar, at));

/** A rule's window in the form that is sent to owners. `grid` is its length and offset. */
export interface PolicyWindow {
  readonly grid: WindowAlignment;
  readonly calendar?: Calendar | undefined;
}

/** Returns an alignment that is correct for the window that contains `at`. */
export const getAlignmentAt = ({ grid, calendar }: PolicyWindow, at: EpochMs): WindowAlignment =>
  calendar === undefined ? grid : getCalendarAlignment(calendar, at);

/** The longest possible window. */
export const getMaxWindowLength = ({ grid, calendar }: PolicyWindow): DurationMs =>
  calendar === undefined ? grid.lengthMs : MAX_WINDOW_LENGTH[calendar.unit];

/** The fields of a rule that define its window. */
export interface RuleWindow {
  /** For calendar windows, the longest possible length. */
  readonly window: DurationMs;
  readonly calendar?: Calendar | undefined;
}

/** Formats the window as in a rule: `1m` or `month`. */
export const formatWindow = ({ window, calendar }: RuleWindow): string =>
  calendar?.unit ?? formatDuration(window);

/** Returns when usage up to `at` stops counting, as far as an isolate can tell without the owner. */
export const getUsageExpiry = ({ window, calendar }: RuleWindow, at: EpochMs): EpochMs =>
  calendar === undefined ? after(at, window) : getCalendarWindow(calendar, at).end;

/** The longest expected delay of an owner's message, in ms. */
const MESSAGE_DELAY_MAX = 1_000;

/**
 * Corrects a time that was received as a duration and is therefore late by the message's delay. If a calendar
 * window ended just before `at`, returns the end of that window.
 */
export function snapToWindowEnd(calendar: Calendar | undefined, at: EpochMs): EpochMs {
  if (calendar === undefined) return at;
  const { end } = getCalendarWindow(calendar, epochMs(at - MESSAGE_DELAY_MAX));
  return end < at ? end : at;
}

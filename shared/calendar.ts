/**
 * Calendar windows: hours, days, weeks, months and years in a time zone. Their lengths vary, because months
 * differ and because clock changes make some days longer or shorter. "Forever" is a calendar window that never ends.
 *
 * Boundaries are computed in *local time*: the date and time that clocks in the zone show, written as if it
 * were UTC. Converting between local time and Unix time takes a few µs, so the latest windows are cached.
 */
import { FOREVER } from "./forever.ts";
import {
  after,
  between,
  type DurationMs,
  durationMs,
  type EpochMs,
  earlier,
  epochMs,
  formatDuration,
  NEVER,
  type WindowAlignment,
} from "./time.ts";

export const CALENDAR_UNITS = ["hour", "day", "week", "month", "year", "forever"] as const;
export type CalendarUnit = (typeof CALENDAR_UNITS)[number];

export interface Calendar {
  readonly unit: CalendarUnit;
  /** An IANA name. */
  readonly timeZone: string;
}

/** The calendar of one client. */
export interface ClientCalendar extends Calendar {
  /** A local time at which one of the client's windows starts. `anchor.ts` parses it. */
  readonly anchor?: number | undefined;
  /** When the last window of the client's previous anchor ended. No window reaches across this time. */
  readonly since?: EpochMs | undefined;
}

export interface CalendarWindow {
  readonly start: EpochMs;
  readonly end: EpochMs;
  /** Increases by one with each window. */
  readonly index: number;
}

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

/**
 * Clocks change by at most three hours (in Antarctica/Casey). A change by half an hour lengthens an hour. Only the count of
 * "forever" has no end. Everything else that is kept for a window is kept as under "year".
 */
export const MAX_WINDOW_LENGTH = {
  hour: 1.5 * HOUR,
  day: DAY + 3 * HOUR,
  week: 7 * DAY + 3 * HOUR,
  month: 31 * DAY + 3 * HOUR,
  year: 366 * DAY + 3 * HOUR,
  forever: 366 * DAY + 3 * HOUR,
} as Readonly<Record<CalendarUnit, DurationMs>>;
/** Only rule validation reads this. The pure annotation lets the bundler drop it from the Worker. */
export const MIN_WINDOW_LENGTH = /* @__PURE__ */ (() => ({
  hour: HOUR / 2,
  day: DAY - 3 * HOUR,
  week: 7 * DAY - 3 * HOUR,
  month: 28 * DAY - 3 * HOUR,
  year: 365 * DAY - 3 * HOUR,
  forever: durationMs(FOREVER),
}))() as Readonly<Record<CalendarUnit, DurationMs>>;

/** The average length of each unit, rounded for months and years. */
const UNIT_LENGTH: Readonly<Record<CalendarUnit, number>> = {
  hour: HOUR,
  day: DAY,
  week: 7 * DAY,
  month: 30.44 * DAY,
  year: 365.25 * DAY,
  forever: FOREVER,
};

/**
 * Window indexes start in 2000, and for months and years in 1980. If they started in 1970, index × length could
 * exceed the Unix time for a long window, and its alignment would need a negative offset.
 */
const INDEX_ORIGIN = Date.UTC(2000, 0, 1);
const MONTH_ORIGIN_YEAR = 1980;

/** Midnight on Monday, 1 January. Without an anchor, a window of each unit starts at this local time. */
const DEFAULT_ANCHOR = Date.UTC(2001, 0, 1);

/** The number of cached windows per calendar. Nearly all usage falls in the current or the previous window. */
const CACHED_WINDOWS = 4;
/** The number of anchors per zone for which windows are cached. The cache is emptied when it is full. */
const CACHED_ANCHORS = 1_024;

interface Zone {
  /** `undefined` for UTC. Most rules use UTC, and creating a formatter takes as long as parsing all rules. */
  readonly clock: Intl.DateTimeFormat | undefined;
  /** By anchor and unit, most recently found first. */
  readonly windows: Map<number | undefined, Partial<Record<CalendarUnit, CalendarWindow[]>>>;
}

const zones = new Map<string, Zone>();

/** Throws for an unknown time zone. */
function getZone(timeZone: string): Zone {
  let zone = zones.get(timeZone);
  if (zone === undefined) {
    const clock =
      timeZone === "UTC"
        ? undefined
        : new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
    zone = { clock, windows: new Map() };
    zones.set(timeZone, zone);
  }
  return zone;
}

/** Returns true if the platform knows the time zone. */
export function isTimeZone(name: string): boolean {
  try {
    return getZone(name) !== undefined;
  } catch {
    return false;
  }
}

/** Returns how far clocks in the zone are ahead of UTC at a Unix time, in ms. */
export function getUtcOffset(timeZone: string, at: number): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] =
    /([+-])(\d\d):(\d\d):?(\d\d)?$/.exec(getZone(timeZone).clock?.format(at) ?? "") ?? [];
  return (sign === "-" ? -1_000 : 1_000) * (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds));
}

/**
 * Converts a local time to Unix time. A time that occurs twice means its first occurrence. A time that a clock
 * change skips moves forward by the length of the gap.
 */
export function toUnixTime(timeZone: string, local: number): EpochMs {
  const usingOldOffset = local - getUtcOffset(timeZone, local - DAY);
  const offset = getUtcOffset(timeZone, usingOldOffset);
  return epochMs(getUtcOffset(timeZone, local - offset) === offset ? local - offset : usingOldOffset);
}

const modulo = (value: number, divisor: number): number => ((value % divisor) + divisor) % divisor;

function findWindowStart(
  { unit, timeZone, anchor = DEFAULT_ANCHOR }: ClientCalendar,
  index: number,
): EpochMs {
  const length = UNIT_LENGTH[unit];
  if (unit === "forever") {
    return epochMs(index * length);
  }
  if (unit === "month" || unit === "year") {
    // biome-ignore lint/plugin: with an argument, `Date` reads no clock
    const date = new Date(anchor);
    const month = unit === "month" ? index : 12 * index + date.getUTCMonth();
    const lastDay = Date.UTC(MONTH_ORIGIN_YEAR, month + 1, 0);
    const day = Math.min(Date.UTC(MONTH_ORIGIN_YEAR, month, date.getUTCDate()), lastDay);
    return toUnixTime(timeZone, day + (anchor % DAY));
  }
  const base = INDEX_ORIGIN + index * length;
  // One window starts in every hour of UTC, so an hour that clocks repeat is two windows.
  return unit === "hour"
    ? epochMs(base + modulo(anchor - getUtcOffset(timeZone, base), HOUR))
    : toUnixTime(timeZone, base + modulo(anchor - INDEX_ORIGIN, length));
}

/** The window with this index. */
export const getCalendarWindowByIndex = (calendar: ClientCalendar, index: number): CalendarWindow => ({
  start: findWindowStart(calendar, index),
  end: findWindowStart(calendar, index + 1),
  index,
});

/** One decision asks for the same window several times. */
let latest: { readonly calendar: ClientCalendar; readonly window: CalendarWindow } | undefined;

/** The window that contains `at`. Throws for an unknown time zone. */
export function getCalendarWindow(calendar: ClientCalendar, at: EpochMs): CalendarWindow {
  if (latest?.calendar !== calendar || at < latest.window.start || at >= latest.window.end) {
    latest = { calendar, window: findWindow(calendar, at) };
  }
  const { window } = latest;
  const { since = NEVER } = calendar;
  if (since <= window.start || calendar.unit === "forever") {
    return window;
  }
  return at < since ? { ...window, end: earlier(window.end, since) } : { ...window, start: since };
}

function findWindow(calendar: ClientCalendar, at: EpochMs): CalendarWindow {
  const { unit, anchor } = calendar;
  const { windows } = getZone(calendar.timeZone);
  const byUnit = windows.get(anchor) ?? {};
  const cached = byUnit[unit] ?? [];
  for (const window of cached) {
    if (at >= window.start && at < window.end) {
      return window;
    }
  }
  const origin = unit === "month" || unit === "year" ? Date.UTC(MONTH_ORIGIN_YEAR) : INDEX_ORIGIN;
  let window = getCalendarWindowByIndex(calendar, Math.floor((at - origin) / UNIT_LENGTH[unit]));
  while (window.start > at) {
    window = getCalendarWindowByIndex(calendar, window.index - 1);
  }
  while (window.end <= at) {
    window = getCalendarWindowByIndex(calendar, window.index + 1);
  }
  if (windows.size >= CACHED_ANCHORS) {
    windows.clear();
  }
  byUnit[unit] = [window, ...cached].slice(0, CACHED_WINDOWS);
  windows.set(anchor, byUnit);
  return window;
}

/**
 * Returns a fixed-length alignment in which the window with this index equals the calendar window. The
 * alignment is not valid for other windows.
 */
export function alignToWindow({ start, end, index }: CalendarWindow): WindowAlignment {
  const lengthMs = between(start, end);
  return { lengthMs, offsetMs: durationMs(start - index * lengthMs) };
}

/** Returns the alignment of the calendar window that contains `at`, as a policy states it. */
export const getCalendarAlignment = (calendar: ClientCalendar, at: EpochMs): WindowAlignment =>
  calendar.unit === "forever"
    ? { lengthMs: MAX_WINDOW_LENGTH.forever, offsetMs: durationMs(0) }
    : alignToWindow(getCalendarWindow(calendar, at));

/** The windows of a rule whose plans have different ones. A unit may be listed several times. */
export type PlanWindows = readonly [plan: CalendarUnit, rule: CalendarUnit, ...others: CalendarUnit[]];

/** The calendar of a rule, of one of its plans, or of an account. */
export interface PlanCalendar {
  readonly calendar?: ClientCalendar | undefined;
  readonly windows?: PlanWindows | undefined;
}

/** Returns the rule with another of its plans' windows. */
export const withUnit = <Rule extends PlanCalendar>(rule: Rule, unit: CalendarUnit | undefined): Rule =>
  unit === undefined || rule.calendar === undefined || unit === rule.calendar.unit
    ? rule
    : { ...rule, calendar: { ...rule.calendar, unit } };

/** Returns the calendar with the rule's own window, whatever the plan is. */
export const getOwnCalendar = (rule: PlanCalendar): ClientCalendar | undefined =>
  withUnit(rule, rule.windows?.[1]).calendar;

/** Returns the calendar by which usage is reported. Under "forever", that is by the month. */
export function getUsageCalendar(
  rule: PlanCalendar,
  anchored: ClientCalendar | undefined = rule.calendar,
): ClientCalendar | undefined {
  const calendar = getOwnCalendar({ calendar: anchored, windows: rule.windows });
  return calendar?.unit === "forever" ? { ...calendar, unit: "month" } : calendar;
}

/** Returns the longest unit among the rule's windows, or `undefined` if it has no calendar window. */
export const getLongestUnit = ({ calendar, windows }: PlanCalendar): CalendarUnit | undefined =>
  windows ? CALENDAR_UNITS.findLast((unit) => windows.includes(unit)) : calendar?.unit;

/** A rule's window in the form that is sent to owners. `grid` is its length and offset. */
export interface PolicyWindow extends PlanCalendar {
  readonly grid: WindowAlignment;
}

/** Returns an alignment that is correct for the window that contains `at`. */
export const getAlignmentAt = ({ grid, calendar }: PolicyWindow, at: EpochMs): WindowAlignment =>
  calendar === undefined ? grid : alignToWindow(getCalendarWindow(calendar, at));

/** The longest possible window, under any plan. */
export function getMaxWindowLength(policy: PolicyWindow): DurationMs {
  const unit = getLongestUnit(policy);
  return unit === undefined ? policy.grid.lengthMs : MAX_WINDOW_LENGTH[unit];
}

/** The fields of a rule that define its window. */
export interface RuleWindow extends PlanCalendar {
  /** For calendar windows, the longest possible length. */
  readonly window: DurationMs;
}

/** Returns for how long usage can count under any of the rule's plans. */
export function getCountLifetime(rule: RuleWindow): DurationMs {
  const unit = getLongestUnit(rule);
  return unit === "forever"
    ? durationMs(FOREVER)
    : unit === undefined
      ? rule.window
      : MAX_WINDOW_LENGTH[unit];
}

/** Formats the window as in a rule: `1m` or `month`. */
export const formatWindow = ({ window, calendar }: RuleWindow): string =>
  calendar?.unit ?? formatDuration(window);

/** Returns when usage up to `at` stops counting, as far as an isolate can tell without the owner. */
export const getUsageExpiry = ({ window, calendar }: RuleWindow, at: EpochMs): EpochMs =>
  calendar === undefined ? after(at, window) : getCalendarWindow(calendar, at).end;

/** The longest expected delay of an owner's message, in ms. */
export const MESSAGE_DELAY_MAX = 1_000;

/**
 * Corrects a time that was received as a duration and is therefore late by the message's delay. If a calendar
 * window ended just before `at`, returns the end of that window.
 */
export function snapToWindowEnd(calendar: ClientCalendar | undefined, at: EpochMs): EpochMs {
  if (calendar === undefined) {
    return at;
  }
  const { end } = getCalendarWindow(calendar, epochMs(at - MESSAGE_DELAY_MAX));
  return end < at ? end : at;
}

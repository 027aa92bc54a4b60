/** Formats phrases about clients so that an on-call engineer can read them at a glance. Pure. */
import { isConcurrencyLimit } from "../../../shared/algorithms/table.ts";
import type { LiveRule } from "../../../shared/protocol/dashboard-stream.ts";
import { durationMs, formatDuration } from "../../../shared/time.ts";
import { formatCount } from "./format.ts";

const UNITS: Readonly<Record<number, string>> = {
  1000: "second",
  60000: "minute",
  3600000: "hour",
  86400000: "day",
};

type Window = Pick<LiveRule, "windowMs" | "calendar">;
const getWindowUnit = ({ windowMs, calendar }: Window): string | undefined =>
  calendar?.unit ?? UNITS[windowMs];

/** `this minute`, `in the last 10m`. */
export function formatCurrentWindow(window: Window): string {
  const unit = getWindowUnit(window);
  return unit === undefined ? `in the last ${formatDuration(durationMs(window.windowMs))}` : `this ${unit}`;
}

/** `20 a minute`, `100 in 10m`, `3 at once`. */
export function formatQuota(rule: Window & Pick<LiveRule, "limit" | "algorithm">): string {
  const { limit, windowMs, algorithm } = rule;
  if (isConcurrencyLimit(algorithm)) return `${formatCount(limit)} at once`;
  const unit = getWindowUnit(rule);
  if (unit === undefined) return `${formatCount(limit)} in ${formatDuration(durationMs(windowMs))}`;
  return `${formatCount(limit)} ${unit === "hour" ? "an" : "a"} ${unit}`;
}

/** `12 a second`, `8 a minute`. */
export const formatFrequency = (perSecond: number): string =>
  perSecond >= 1
    ? `${formatCount(perSecond)} a second`
    : `${formatCount(Math.max(1, 60 * perSecond))} a minute`;

export const formatTimes = (number: number): string =>
  number === 1 ? "once" : `${formatCount(number)} times`;

/** `LHR`, `LHR and CDG`, `LHR, CDG and 3 more`. */
export function formatList(names: readonly string[], max = names.length): string {
  const items = names.length > max ? [...names.slice(0, max), `${names.length - max} more`] : names;
  return items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`;
}

const timeFormat = new Intl.DateTimeFormat(undefined, {
  hour: "2-digit",
  minute: "2-digit",
  hourCycle: "h23",
});
const dayFormat = new Intl.DateTimeFormat("en", { weekday: "short" });
/** `Mon`. */
export const formatWeekday = (at: number): string => dayFormat.format(at);
const HALF_DAY_MS = 43_200_000;

/** `23:52`, or `Mon 23:52` if it could be mistaken for today. */
export const formatTimeOfDay = (at: number, now: number): string =>
  Math.abs(now - at) < HALF_DAY_MS
    ? timeFormat.format(at)
    : `${dayFormat.format(at)} ${timeFormat.format(at)}`;

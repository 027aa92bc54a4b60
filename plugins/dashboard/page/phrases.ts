/** Formats phrases about clients so that an on-call engineer can read them at a glance. Pure. */

import { isConcurrencyLimit } from "../../../shared/algorithms/table.ts";
import { isForever } from "../../../shared/forever.ts";
import { formatKey } from "../../../shared/keys/display.ts";
import type { CommonAttributes } from "../../../shared/protocol/bulk-change.ts";
import { durationMs, formatDuration } from "../../../shared/time.ts";
import type { LiveRule } from "../../api/logic/dashboard-stream.ts";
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
  if (unit === "forever") {
    return "in total";
  }
  if (window.calendar?.unit === "day") {
    return "today";
  }
  return unit === undefined ? `in the last ${formatDuration(durationMs(window.windowMs))}` : `this ${unit}`;
}

/** `per minute`, `per 10m`, `at once`. */
export function formatPer(rule: Window & Pick<LiveRule, "algorithm">): string {
  if (isConcurrencyLimit(rule.algorithm)) {
    return "at once";
  }
  if (rule.calendar?.unit === "forever") {
    return "in total";
  }
  return `per ${getWindowUnit(rule) ?? formatDuration(durationMs(rule.windowMs))}`;
}

/** `20 per minute`. */
export const formatQuota = (rule: Window & Pick<LiveRule, "limit" | "algorithm">): string =>
  `${formatCount(rule.limit)} ${formatPer(rule)}`;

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
const dateFormat = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });
/** `Dec 26`. */
export const formatDate = (at: number): string => dateFormat.format(at);
const HALF_DAY_MS = 43_200_000;
const SIX_DAYS_MS = 12 * HALF_DAY_MS;
const HALF_YEAR_MS = 365 * HALF_DAY_MS;

/** `23:52`. A time that could be mistaken for today is `Mon 23:52`, `Dec 26 23:52` or `Dec 26, 2031`. */
export function formatTimeOfDay(at: number, now: number): string {
  const distanceMs = Math.abs(now - at);
  if (distanceMs < HALF_DAY_MS) {
    return timeFormat.format(at);
  }
  if (distanceMs > HALF_YEAR_MS) {
    return `${formatDate(at)}, ${new Date(at).getFullYear()}`;
  }
  return `${distanceMs < SIX_DAYS_MS ? dayFormat.format(at) : formatDate(at)} ${timeFormat.format(at)}`;
}

/** `until 23:52`, or `permanently`. */
export const formatUntil = (until: number, now: number): string =>
  isForever(until) ? "permanently" : `until ${formatTimeOfDay(until, now)}`;

/** Formats the common attributes of a group: `GET /search · “botnet/1” · ip=203.0.113.*`. */
export const formatCommonAttributes = ({ path, agent, network, country }: CommonAttributes): string =>
  [
    path && formatKey(path),
    agent && `“${formatKey(agent)}”`,
    network && formatKey(network),
    country && formatKey(country),
  ]
    .filter(Boolean)
    .join(" · ");

/** The name that an operator entered, or else the token that was used. */
export const formatAuthor = ({
  who,
  by,
}: {
  readonly who?: string | undefined;
  readonly by: string;
}): string => formatKey(who ?? (/^[0-9a-f]{8}$/.test(by) ? `token ${by}` : by));

/** Formats numbers and times for display. */

import { isUnlimited } from "../../../shared/unlimited.ts";

const integerFormat = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const compactFormat = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

/** `12,345`. */
export const formatCount = (value: number): string =>
  isUnlimited(value) ? "unlimited" : integerFormat.format(value);
/** `1 client`, `2,000 clients`. */
export const pluralize = (count: number, noun: string): string =>
  `${formatCount(count)} ${noun}${count === 1 ? "" : "s"}`;
/** At most five characters: `999`, `1.2K`. */
export const formatCompact = (value: number): string =>
  value < 1_000 ? integerFormat.format(value) : compactFormat.format(value);
/** Events per second: `0`, `0.4`, `12`. */
export const formatRate = (value: number): string =>
  value > 0 && value < 9.95 ? value.toFixed(1) : formatCompact(value);
export const formatPercent = (fraction: number): string =>
  `${fraction > 0 && fraction < 0.0995 ? (100 * fraction).toFixed(1) : Math.round(100 * fraction)} %`;

/** Rounds to two significant digits, for estimates: `1,801` becomes `1,800`. */
export function roundToTwoDigits(number: number): number {
  const unit = 10 ** Math.max(0, Math.floor(Math.log10(number)) - 1);
  return Math.round(number / unit) * unit;
}

/** A duration: `85 ms`, `2.4 s`, `3 min`. */
export function formatApproxDuration(ms: number): string {
  if (ms < 999.5) {
    return `${Math.round(ms)} ms`;
  }
  if (ms < 9_950) {
    return `${(ms / 1_000).toFixed(1)} s`;
  }
  if (ms < 99_500) {
    return `${Math.round(ms / 1_000)} s`;
  }
  const minutes = Math.round(ms / 60_000);
  if (minutes < 100 && minutes !== 60) {
    return `${minutes} min`;
  }
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours} h` : `${formatCount(hours / 24)} days`;
}

/** The remaining time in whole seconds, at least one. */
export const formatTimeLeft = (until: number, now: number): string =>
  formatApproxDuration(Math.max(1, Math.ceil((until - now) / 1_000)) * 1_000).replace(".0", "");

const clockFormat = new Intl.DateTimeFormat(undefined, {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  hourCycle: "h23",
});
/** `23:52:07`. */
export const formatClock = (at: number): string => clockFormat.format(at);

export const getErrorMessage = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);

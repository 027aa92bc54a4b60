/**
 * Time in the core is always an argument, never read from a clock.
 *
 * `EpochMs` is a point in time (Unix time in milliseconds) and `DurationMs` a duration. They are different
 * types, so that one cannot be passed for the other. Only this file converts between them.
 */

declare const unit: unique symbol;
/** A point in time, as Unix time in milliseconds. */
export type EpochMs = number & { readonly [unit]: "EpochMs" };
/** A length of time in milliseconds. */
export type DurationMs = number & { readonly [unit]: "DurationMs" };

/** Marks a number read from a clock. Each event reads the clock once. */
export function epochMs(value: number): EpochMs {
  return value as EpochMs;
}
/** Marks a number of milliseconds as a duration. */
export function durationMs(value: number): DurationMs {
  return value as DurationMs;
}

/** Always in the past, so it stands for "never" and "not set". */
export const NEVER = 0 as EpochMs;

/** The point `length` after `start`. */
export const after = (start: EpochMs, length: DurationMs): EpochMs => (start + length) as EpochMs;
/** The length from `start` to `end`; negative when `end` is earlier. */
export const between = (start: EpochMs, end: EpochMs): DurationMs => (end - start) as DurationMs;
/** The later of two points. */
export const later = (a: EpochMs, b: EpochMs): EpochMs => (a > b ? a : b);
/** The earlier of two points. */
export const earlier = (a: EpochMs, b: EpochMs): EpochMs => (a < b ? a : b);
/** The earlier of two points, of which each may be NEVER; NEVER only if both are. */
export const soonest = (a: EpochMs, b: EpochMs): EpochMs => (a === NEVER || (b !== NEVER && b < a) ? b : a);
/** Whole seconds from `now` until `until`, rounded up and never negative. Used in headers. */
export const secondsUntil = (until: EpochMs, now: EpochMs): number =>
  until > now ? Math.ceil((until - now) / 1000) : 0;

/**
 * The length and offset of a key's windows. Window `n` covers
 * `[n × lengthMs + offsetMs, (n + 1) × lengthMs + offsetMs)`. The offset differs by key, so that not all
 * clients reset at :00.
 */
export interface WindowAlignment {
  readonly lengthMs: DurationMs;
  readonly offsetMs: DurationMs;
}

/** The index of the window that holds `now`. */
export const windowAt = (alignment: WindowAlignment, now: EpochMs): number =>
  Math.floor((now - alignment.offsetMs) / alignment.lengthMs);
/** The first millisecond of window `index`. */
export const windowStart = (alignment: WindowAlignment, index: number): EpochMs =>
  (index * alignment.lengthMs + alignment.offsetMs) as EpochMs;
/** The first millisecond after window `index`. */
export const windowEnd = (alignment: WindowAlignment, index: number): EpochMs =>
  windowStart(alignment, index + 1);

/** Each unit's length in milliseconds and its spellings. The first spelling is the unit's symbol. */
const UNITS: readonly (readonly [number, string, ...string[]])[] = [
  [1, "ms", "millisecond", "milliseconds"],
  [1_000, "s", "sec", "secs", "second", "seconds"],
  [60_000, "m", "min", "mins", "minute", "minutes"],
  [3_600_000, "h", "hour", "hours"],
  [86_400_000, "d", "day", "days"],
  [604_800_000, "w", "week", "weeks"],
];

/** The length of a unit in milliseconds, by each of its spellings. */
export const UNIT_MS: ReadonlyMap<string, number> = /* @__PURE__ */ new Map(
  /* @__PURE__ */ UNITS.flatMap(([unitMs, ...spellings]) =>
    spellings.map((spelling) => [spelling, unitMs] as const),
  ),
);

/**
 * Parses a number and a unit, with or without a space: `"500ms"`, `"1.5h"`, `"1 h"`, `"15 minutes"`. Returns
 * `undefined` for anything else.
 */
export function parseDuration(text: string): DurationMs | undefined {
  const match = /^(\d{1,9})(?:\.(\d{1,6}))? ?([a-z]+)$/.exec(text);
  const unitMs = UNIT_MS.get(match?.[3] ?? "");
  if (match === null || unitMs === undefined) {
    return undefined;
  }
  // Uses whole digits and a single division, because 1.001 × 1000 is not exactly 1001 in binary fractions.
  const fraction = match[2] ?? "";
  const value = (Number(`${match[1]}${fraction}`) * unitMs) / 10 ** fraction.length;
  return Number.isInteger(value) ? durationMs(value) : undefined;
}

/** For a unit without a number, returns the end of an error message, such as `. Did you mean "1m"?`. */
export function suggestDuration(value: unknown): string {
  const unitMs = UNIT_MS.get(value as string) ?? 0;
  return unitMs >= 1_000 ? `. Did you mean "${formatDuration(durationMs(unitMs))}"?` : "";
}

/**
 * Formats a duration as in a rule, with the largest unit up to a day that divides it. Every release can parse
 * the result.
 */
export function formatDuration(length: DurationMs): string {
  for (const name of ["d", "h", "m", "s"] as const) {
    const unitMs = UNIT_MS.get(name) ?? 1;
    if (length !== 0 && length % unitMs === 0) {
      return `${length / unitMs}${name}`;
    }
  }
  return `${length}ms`;
}

/**
 * How far an isolate's clock may run ahead of an owner's. Cloudflare's machines keep NTP time, so 1 s is
 * generous.
 */
export const CLOCK_SKEW_MAX: DurationMs = durationMs(1_000);

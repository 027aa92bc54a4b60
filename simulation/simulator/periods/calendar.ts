/** Period boundaries according to Temporal. This reference shares no code with the product's calendar. */

export type Unit = "hour" | "day" | "week" | "month" | "year";

/** A Monday, and the first day of a year. */
const DEFAULT_ANCHOR = "2024-01-01";

/**
 * Returns the start of the period that contains `at`, followed by the ends of `count` periods.
 * @param anchor a local date and time
 */
export function listBoundaries(
  unit: Unit,
  timeZone: string,
  anchor: string | undefined,
  at: number,
  count: number,
): number[] {
  const origin = Temporal.PlainDateTime.from(anchor ?? DEFAULT_ANCHOR);
  const now = Temporal.Instant.fromEpochMilliseconds(at).toZonedDateTimeISO(timeZone);
  const units = `${unit}s` as const;
  const elapsed = unit === "hour" ? 0 : origin.until(now.toPlainDateTime(), { largestUnit: units })[units];
  const { minute, second, millisecond } = origin;
  const thisHour = now.subtract({ minutes: now.minute, seconds: now.second, milliseconds: now.millisecond });
  // Each boundary is computed from the anchor, so that the 31st comes back after a shorter month.
  const getBoundary = (step: number): number =>
    unit === "hour"
      ? thisHour.add({ hours: step }).add({ minutes: minute, seconds: second, milliseconds: millisecond })
          .epochMilliseconds
      : origin.add({ [units]: elapsed + step }).toZonedDateTime(timeZone).epochMilliseconds;
  const boundaries = Array.from({ length: count + 5 }, (_, index) => getBoundary(index - 2));
  const first = boundaries.findLastIndex((boundary) => boundary <= at);
  return boundaries.slice(first, first + count + 1);
}

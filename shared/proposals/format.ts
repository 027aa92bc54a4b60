/** Formats the rates in the replay's and the dashboard's proposals. */

const UNITS = [
  [86_400_000, "day"],
  [3_600_000, "hour"],
  [60_000, "minute"],
  [1_000, "second"],
] as const;

const formatNumber = (value: number): string => value.toLocaleString("en-US");

/** `41 a minute`, `3 in 10 minutes`. */
export function formatRate(requests: number, windowMs: number): string {
  const [length, unit] = UNITS.find(([unitMs]) => windowMs % unitMs === 0) ?? [1_000, "second"];
  const perUnit = `${unit === "hour" ? "an" : "a"} ${unit}`;
  return `${formatNumber(requests)} ${windowMs === length ? perUnit : `in ${windowMs / length} ${unit}s`}`;
}

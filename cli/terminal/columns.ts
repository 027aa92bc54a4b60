/** Formats tables, numbers and durations for terminal output. */

import type { Limit } from "../../shared/unlimited.ts";

/**
 * Formats rows as aligned columns, each as wide as its widest cell. The first `leftAlignedCount` columns and
 * those in `extraLeftAligned` are left-aligned. The others are right-aligned.
 */
export function formatTable(
  rows: readonly (readonly string[])[],
  leftAlignedCount: number,
  extraLeftAligned: readonly number[] = [],
): string {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
  const pad = (cell: string, column: number): string =>
    column < leftAlignedCount || extraLeftAligned.includes(column)
      ? cell.padEnd(widths[column] ?? 0)
      : cell.padStart(widths[column] ?? 0);
  return rows.map((row) => row.map(pad).join("  ").trimEnd()).join("\n");
}

export const formatNumber = (value: number): string => value.toLocaleString("en-US");
export const formatLimit = (limit: Limit): string => (limit === "unlimited" ? limit : formatNumber(limit));
export const formatMs = (value: number): string => value.toFixed(1);
export const formatCount = (value: number, noun: string): string =>
  `${formatNumber(value)} ${noun}${value === 1 || noun === "more" ? "" : "s"}`;
/** Formats a number with one decimal place, such as `1,234.5`. */
export const formatRate = (value: number): string =>
  value.toLocaleString("en-US", { minimumFractionDigits: 1, maximumFractionDigits: 1 });
export const formatDollars = (value: number): string => `$${value.toFixed(2)}`;

/** Formats a duration in a suitable unit, with at most one decimal place, such as `1.5 s`. */
export function formatShortDuration(lengthMs: number): string {
  if (lengthMs < 1_000) {
    return `${Math.round(lengthMs)} ms`;
  }
  const [value, unit] =
    lengthMs < 120_000
      ? [lengthMs / 1_000, "s"]
      : lengthMs < 7_200_000
        ? [lengthMs / 60_000, "min"]
        : lengthMs < 172_800_000
          ? [lengthMs / 3_600_000, "h"]
          : [lengthMs / 86_400_000, "days"];
  return `${Number(value.toFixed(1))} ${unit}`;
}

/** The arguments and the result of a collector's `usage` method. */

/**
 * A usage query, from the hour `from` up to but not including `to`. Both are in hours since the Unix epoch.
 */
export interface UsageQuery {
  readonly from: number;
  readonly to: number;
  readonly by: "hour" | "day" | "month";
  /** Restricts the query to one client. */
  readonly key?: string;
}

/** @param at the first hour of the period */
export type UsageResultRow = readonly [
  key: string,
  at: number,
  admitted: number,
  denied: number,
  label: string | null,
];
